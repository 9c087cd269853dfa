package main

import (
	"strings"
	"time"

	"github.com/hashicorp/nomad/api"
)

func pointer[T any](value T) *T { return &value }

// sleeper is a service of one task that says hello and waits.
func sleeper(id string, count int) *api.Job {
	job := api.NewServiceJob(id, id, "global", 50).AddDatacenter("dc1")
	task := api.NewTask("main", "raw_exec").
		SetConfig("command", "/bin/sh").
		SetConfig("args", []string{"-c", "echo hello; exec sleep 600"}).
		Require(&api.Resources{CPU: pointer(20), MemoryMB: pointer(16)})
	group := api.NewTaskGroup("group", count).AddTask(task)
	group.EphemeralDisk = &api.EphemeralDisk{SizeMB: pointer(110)}
	group.Networks = []*api.NetworkResource{{Mode: "host", DynamicPorts: []api.Port{{Label: "http"}}}}
	group.Services = []*api.Service{{Name: id, Provider: "nomad", PortLabel: "http", Tags: []string{"go"}}}
	group.Scaling = &api.ScalingPolicy{Min: pointer(int64(0)), Max: pointer(int64(5)), Enabled: pointer(true)}
	job.Update = &api.UpdateStrategy{MinHealthyTime: pointer(100 * time.Millisecond), Stagger: pointer(time.Second)}
	return job.AddTaskGroup(group)
}

func running(client *api.Client, job string, count int) []*api.AllocationListStub {
	var found []*api.AllocationListStub
	until(job+" runs", func() bool {
		found = nil
		all, _, err := client.Jobs().Allocations(job, false, nil)
		for _, allocation := range all {
			if allocation.ClientStatus == "running" && allocation.DesiredStatus == "run" {
				found = append(found, allocation)
			}
		}
		return err == nil && len(found) == count
	})
	return found
}

// successful waits for the end of the newest version's deployment: until then the job can be neither scaled nor reverted.
func successful(client *api.Client) {
	until("the deployment is successful", func() bool {
		latest, _, err := client.Jobs().LatestDeployment("tour", nil)
		if err != nil || latest == nil || latest.Status != "successful" {
			return false
		}
		job, _, err := client.Jobs().Info("tour", nil)
		return err == nil && latest.JobVersion == *job.Version
	})
}

func jobs(client *api.Client) {
	job := sleeper("tour", 2)
	validated, _, err := client.Jobs().Validate(job, nil)
	if ok(err, "validate") {
		check(len(validated.ValidationErrors) == 0, "validate: %v", validated.ValidationErrors)
	}
	plan, _, err := client.Jobs().Plan(job, true, nil)
	if ok(err, "plan") {
		check(plan.Diff.Type == "Added" && plan.Annotations.DesiredTGUpdates["group"].Place == 2, "plan: %+v", plan)
	}
	registered, meta, err := client.Jobs().Register(job, nil)
	if !ok(err, "register") {
		return
	}
	check(registered.EvalID != "" && registered.JobModifyIndex > 0 && meta.LastIndex > 0, "register: %+v", registered)
	_, _, err = client.Jobs().EnforceRegister(job, 0, nil)
	check(err != nil && strings.Contains(err.Error(), api.RegisterEnforceIndexErrPrefix), "enforced register: %v", err)
	info, query, err := client.Jobs().Info("tour", &api.QueryOptions{Params: map[string]string{"consistent": ""}})
	if ok(err, "info") {
		check(*info.ID == "tour" && *info.TaskGroups[0].Count == 2 && query.KnownLeader && query.LastIndex > 0, "info: %+v", query)
	}
	running(client, "tour", 2)
	list, _, err := client.Jobs().ListOptions(&api.JobListOptions{}, &api.QueryOptions{Prefix: "tou", Params: map[string]string{"meta": "true"}})
	if ok(err, "list") {
		check(len(list) == 1 && list[0].JobSummary.Summary["group"].Running == 2, "list: %+v", list)
	}
	evaluation, _, err := client.Evaluations().Info(registered.EvalID, nil)
	if ok(err, "evaluation") {
		check(evaluation.Status == "complete", "evaluation: %s", evaluation.Status)
	}
	all, _, err := client.Evaluations().Allocations(registered.EvalID, nil)
	check(err == nil && len(all) == 2, "allocations of the evaluation: %v %v", len(all), err)
	summary, _, err := client.Jobs().Summary("tour", nil)
	check(err == nil && summary.Summary["group"].Running == 2, "summary: %v %+v", err, summary)
	successful(client)
	scaled, _, err := client.Jobs().Scale("tour", "group", pointer(3), "more", false, map[string]any{"by": "tour"}, nil)
	if ok(err, "scale") {
		check(scaled.EvalID != "", "scale: %+v", scaled)
	}
	running(client, "tour", 3)
	status, _, err := client.Jobs().ScaleStatus("tour", nil)
	check(err == nil && status.TaskGroups["group"].Desired == 3 && len(status.TaskGroups["group"].Events) == 1, "scale status: %v %+v", err, status)
	policies, _, err := client.Scaling().ListPolicies(nil)
	if ok(err, "scaling policies") && check(len(policies) == 1, "scaling policies: %+v", policies) {
		policy, _, err := client.Scaling().GetPolicy(policies[0].ID, nil)
		check(err == nil && *policy.Max == 5, "scaling policy: %v %+v", err, policy)
	}
	parsed, err := client.Jobs().ParseHCL(`job "h" { group "g" { task "t" { driver = "raw_exec" } } }`, true)
	check(err == nil && *parsed.ID == "h" && *parsed.Priority == 50, "parse: %v", err)
	_, err = client.Jobs().ParseHCL(`job "h" {`, true)
	check(err != nil && strings.Contains(err.Error(), "400"), "parse of a broken file: %v", err)
	_, _, err = client.Jobs().Info("none", nil)
	check(err != nil && strings.Contains(err.Error(), "404"), "a job that is not there: %v", err)
	_, _, err = client.Jobs().ForceEvaluate("tour", nil)
	ok(err, "evaluate")
	_, query, err = client.Jobs().List(&api.QueryOptions{AllowStale: true, Filter: `ID == "tour"`})
	check(err == nil && query.KnownLeader, "stale list: %v %+v", err, query)
}

func versions(client *api.Client) {
	job := sleeper("tour", 2)
	job.Meta = map[string]string{"version": "two"}
	_, _, err := client.Jobs().RegisterOpts(job, &api.RegisterOptions{Submission: &api.JobSubmission{Source: "the source", Format: "hcl2"}}, nil)
	ok(err, "register again")
	all, diffs, _, err := client.Jobs().Versions("tour", true, nil)
	if !ok(err, "versions") {
		return
	}
	check(len(all) >= 2 && len(diffs) == len(all)-1, "versions: %d with %d differences", len(all), len(diffs))
	successful(client)
	newest := *all[0].Version
	submission, _, err := client.Jobs().Submission("tour", int(newest), nil)
	check(err == nil && submission.Source == "the source", "submission: %v", err)
	_, err = client.Jobs().TagVersion("tour", newest, "good", "it works", nil)
	ok(err, "tag")
	tagged, _, err := client.Jobs().VersionByTag("tour", "good", nil)
	check(err == nil && *tagged.Version == newest, "version by tag: %v", err)
	_, err = client.Jobs().UntagVersion("tour", "good", nil)
	ok(err, "untag")
	_, _, err = client.Jobs().Stable("tour", newest, true, nil)
	ok(err, "stable")
	reverted, _, err := client.Jobs().Revert("tour", newest-1, nil, nil, "", "")
	check(err == nil && reverted.EvalID != "", "revert: %v", err)
	successful(client)
	running(client, "tour", 3)
}

func dispatches(client *api.Client) {
	job := api.NewBatchJob("param", "param", "global", 50).AddDatacenter("dc1")
	job.ParameterizedJob = &api.ParameterizedJobConfig{Payload: "optional", MetaRequired: []string{"who"}}
	task := api.NewTask("main", "raw_exec").SetConfig("command", "/bin/true").Require(&api.Resources{CPU: pointer(10), MemoryMB: pointer(10)})
	job.AddTaskGroup(api.NewTaskGroup("group", 1).AddTask(task))
	_, _, err := client.Jobs().Register(job, nil)
	ok(err, "register a parameterized job")
	dispatched, _, err := client.Jobs().Dispatch("param", map[string]string{"who": "go"}, []byte("payload"), "", nil)
	if ok(err, "dispatch") {
		until("the dispatched job is complete", func() bool {
			all, _, err := client.Jobs().Allocations(dispatched.DispatchedJobID, false, nil)
			return err == nil && len(all) == 1 && all[0].ClientStatus == "complete"
		})
	}
	periodic := api.NewBatchJob("nightly", "nightly", "global", 50).AddDatacenter("dc1").
		AddPeriodicConfig(&api.PeriodicConfig{Enabled: pointer(true), Spec: pointer("0 3 * * *"), SpecType: pointer("cron")})
	periodic.AddTaskGroup(api.NewTaskGroup("group", 1).AddTask(task))
	_, _, err = client.Jobs().Register(periodic, nil)
	ok(err, "register a periodic job")
	evaluation, _, err := client.Jobs().PeriodicForce("nightly", nil)
	check(err == nil && evaluation != "", "periodic force: %v", err)
}

func deployments(client *api.Client) {
	latest, _, err := client.Jobs().LatestDeployment("tour", nil)
	if !ok(err, "latest deployment") || !check(latest != nil, "no deployment") {
		return
	}
	successful(client)
	canary := sleeper("tour", 3)
	canary.TaskGroups[0].Tasks[0].Env = map[string]string{"CANARY": "yes"}
	canary.Update.Canary = pointer(1)
	_, _, err = client.Jobs().Register(canary, nil)
	ok(err, "register with a canary")
	var deployment *api.Deployment
	until("the canary is healthy", func() bool {
		deployment, _, err = client.Jobs().LatestDeployment("tour", nil)
		state := deployment.TaskGroups["group"]
		return err == nil && deployment.Status == "running" && state.DesiredCanaries == 1 && state.HealthyAllocs == 1
	})
	all, _, err := client.Deployments().Allocations(deployment.ID, nil)
	check(err == nil && len(all) == 1, "allocations of the deployment: %v", err)
	_, _, err = client.Deployments().Pause(deployment.ID, true, nil)
	ok(err, "pause")
	_, _, err = client.Deployments().Pause(deployment.ID, false, nil)
	ok(err, "resume")
	_, _, err = client.Deployments().PromoteAll(deployment.ID, nil)
	ok(err, "promote")
	until("the promoted deployment is successful", func() bool {
		info, _, err := client.Deployments().Info(deployment.ID, nil)
		return err == nil && info.Status == "successful"
	})
	list, _, err := client.Deployments().List(&api.QueryOptions{PerPage: 1})
	check(err == nil && len(list) == 1, "a page of deployments: %v", err)
	_, _, err = client.Deployments().Fail(deployment.ID, nil)
	check(err != nil, "a deployment that has ended cannot fail")
}
