package main

import (
	"bytes"
	"context"
	"io"
	"strings"
	"time"

	"github.com/hashicorp/nomad/api"
	"github.com/hashicorp/nomad/api/contexts"
)

func allocations(client *api.Client) {
	stubs := running(client, "tour", 3)
	if len(stubs) == 0 {
		return
	}
	allocation, _, err := client.Allocations().Info(stubs[0].ID, nil)
	if !ok(err, "allocation") {
		return
	}
	check(*allocation.Job.ID == "tour" && len(allocation.TaskStates["main"].Events) > 0, "allocation: %+v", allocation.TaskStates)
	check(allocation.AllocatedResources.Shared.Ports[0].Label == "http", "its port")
	prefixed, _, err := client.Allocations().PrefixList(allocation.ID[:8])
	check(err == nil && len(prefixed) == 1, "allocations by prefix: %v", err)
	files, _, err := client.AllocFS().List(allocation, "/", nil)
	check(err == nil && len(files) >= 2, "files: %v", err)
	content, err := client.AllocFS().Cat(allocation, "alloc/logs/main.stdout.0", nil)
	if ok(err, "cat") {
		text, _ := io.ReadAll(content)
		check(string(text) == "hello\n", "cat: %q", text)
	}
	stop := make(chan struct{})
	frames, errors := client.AllocFS().Logs(allocation, true, "main", "stdout", "start", 0, stop, nil)
	select {
	case frame := <-frames:
		check(strings.HasPrefix(string(frame.Data), "hello"), "logs: %q", frame.Data)
	case err := <-errors:
		ok(err, "logs")
	case <-time.After(30 * time.Second):
		check(false, "logs: nothing came")
	}
	close(stop)
	var out, errorOutput bytes.Buffer
	command := []string{"/bin/sh", "-c", "read line; echo got $line; exit 3"}
	code, err := client.Allocations().Exec(context.Background(), allocation, "main", false, command, strings.NewReader("words\n"), &out, &errorOutput, nil, nil)
	check(err == nil && code == 3 && out.String() == "got words\n", "exec: %v, code %d, %q %q", err, code, out.String(), errorOutput.String())
	stats, err := client.Allocations().Stats(allocation, nil)
	check(err == nil && stats.Tasks["main"] != nil, "stats: %v", err)
	checks, err := client.Allocations().Checks(allocation.ID, nil)
	check(err == nil && len(checks) == 0, "checks: %v", err)
	registered, _, err := client.Allocations().Services(allocation.ID, nil)
	check(err == nil && len(registered) == 1 && registered[0].Port > 0, "services of the allocation: %v", err)
	ok(client.Allocations().Restart(allocation, "main", nil), "restart")
	until("the task has restarted", func() bool {
		info, _, err := client.Allocations().Info(allocation.ID, nil)
		return err == nil && info.TaskStates["main"].Restarts == 1 && info.TaskStates["main"].State == "running"
	})
	ok(client.Allocations().Signal(allocation, nil, "main", "SIGCONT"), "signal")
	err = client.Allocations().Signal(allocation, nil, "none", "SIGCONT")
	check(err != nil, "a signal to no task")
	stopped, err := client.Allocations().Stop(allocation, nil)
	check(err == nil && stopped.EvalID != "", "stop: %v", err)
	until("the stopped allocation is replaced", func() bool {
		info, _, err := client.Allocations().Info(allocation.ID, nil)
		return err == nil && info.ClientStatus == "complete" && info.NextAllocation != "" || err == nil && info.ClientStatus == "complete"
	})
	running(client, "tour", 3)
}

func nodes(client *api.Client) {
	list, _, err := client.Nodes().List(nil)
	if !ok(err, "nodes") || !check(len(list) == 1, "one node, not %d", len(list)) {
		return
	}
	node, _, err := client.Nodes().Info(list[0].ID, nil)
	if ok(err, "node") {
		check(node.Status == "ready" && node.Drivers["raw_exec"].Healthy && node.Attributes["kernel.name"] != "", "node: %+v", node)
	}
	all, _, err := client.Nodes().Allocations(node.ID, nil)
	check(err == nil && len(all) > 0, "allocations of the node: %v", err)
	stats, err := client.Nodes().Stats(node.ID, nil)
	check(err == nil && stats.Memory.Total > 0, "host statistics: %v", err)
	eligibility, err := client.Nodes().ToggleEligibility(node.ID, false, nil)
	check(err == nil && eligibility.LastIndex > 0, "ineligible: %v", err)
	_, err = client.Nodes().ToggleEligibility(node.ID, true, nil)
	ok(err, "eligible")
	_, err = client.Nodes().Meta().Apply(&api.NodeMetaApplyRequest{NodeID: node.ID, Meta: map[string]*string{"tour": pointer("yes")}}, nil)
	ok(err, "metadata")
	meta, err := client.Nodes().Meta().Read(node.ID, nil)
	check(err == nil && *meta.Dynamic["tour"] == "yes", "metadata read: %v", err)
	_, _, err = client.Nodes().ForceEvaluate(node.ID, nil)
	ok(err, "evaluate the node")
	drained, err := client.Nodes().UpdateDrain(node.ID, &api.DrainSpec{Deadline: 5 * time.Second}, false, nil)
	if ok(err, "drain") {
		ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
		for range client.Nodes().MonitorDrain(ctx, node.ID, drained.NodeModifyIndex, false) {
		}
		check(ctx.Err() == nil, "the drain ended")
		cancel()
	}
	_, err = client.Nodes().UpdateDrain(node.ID, nil, true, nil)
	ok(err, "end of the drain")
	running(client, "tour", 3)
}

func namespaces(client *api.Client) {
	_, err := client.Namespaces().Register(&api.Namespace{Name: "team", Description: "ours"}, nil)
	ok(err, "namespace")
	list, _, err := client.Namespaces().List(nil)
	check(err == nil && len(list) == 2, "namespaces: %v", err)
	job := sleeper("inside", 1)
	job.Namespace = pointer("team")
	_, _, err = client.Jobs().Register(job, &api.WriteOptions{Namespace: "team"})
	ok(err, "register in a namespace")
	stubs, _, err := client.Jobs().List(&api.QueryOptions{Namespace: "*"})
	check(err == nil && len(stubs) > 2, "jobs of all namespaces: %v", err)
	_, err = client.Namespaces().Delete("team", nil)
	check(err != nil, "a namespace in use cannot be deleted")
	_, _, err = client.Jobs().Deregister("inside", true, &api.WriteOptions{Namespace: "team"})
	ok(err, "purge")
	until("the namespace can be deleted", func() bool {
		_, err := client.Namespaces().Delete("team", nil)
		return err == nil
	})
	_, err = client.NodePools().Register(&api.NodePool{Name: "gpu", Description: "dear ones"}, nil)
	ok(err, "node pool")
	pools, _, err := client.NodePools().List(nil)
	check(err == nil && len(pools) == 3, "node pools: %v", err)
	_, err = client.NodePools().Delete("gpu", nil)
	ok(err, "node pool deleted")
}

func variables(client *api.Client) {
	variable := api.NewVariable("app/config")
	variable.Items["user"] = "go"
	created, _, err := client.Variables().Create(variable, nil)
	if !ok(err, "variable") {
		return
	}
	created.Items["user"] = "gopher"
	updated, _, err := client.Variables().CheckedUpdate(created, nil)
	ok(err, "checked update")
	_, _, err = client.Variables().CheckedUpdate(created, nil)
	_, conflict := err.(api.ErrCASConflict)
	check(conflict, "a conflict: %T %v", err, err)
	items, _, err := client.Variables().GetVariableItems("app/config", nil)
	check(err == nil && items["user"] == "gopher", "items: %v", err)
	list, _, err := client.Variables().PrefixList("app/", nil)
	check(err == nil && len(list) == 1, "variables: %v", err)
	peeked, _, err := client.Variables().Peek("none", nil)
	check(err == nil && peeked == nil, "peek at nothing: %v", err)
	locked, _, err := client.Variables().AcquireLock(&api.Variable{Path: "app/lock", Lock: &api.VariableLock{TTL: "15s", LockDelay: "1s"}}, nil)
	if ok(err, "lock") {
		_, _, err = client.Variables().RenewLock(locked, nil)
		ok(err, "renewal")
		_, _, err = client.Variables().ReleaseLock(locked, nil)
		ok(err, "release")
	}
	_, err = client.Variables().CheckedDelete("app/config", updated.ModifyIndex, nil)
	ok(err, "checked delete")
}

func services(client *api.Client) {
	var list []*api.ServiceRegistration
	var err error
	until("the service has three instances", func() bool {
		list, _, err = client.Services().Get("tour", nil)
		return err == nil && len(list) == 3
	})
	names, _, err := client.Services().List(nil)
	check(err == nil && len(names) == 1 && names[0].Services[0].ServiceName == "tour", "services: %v", err)
	found, _, err := client.Search().PrefixSearch("tou", contexts.Jobs, nil)
	check(err == nil && len(found.Matches[contexts.Jobs]) == 1, "search: %v", err)
	fuzzy, _, err := client.Search().FuzzySearch("our", contexts.All, nil)
	check(err == nil && len(fuzzy.Matches[contexts.Jobs]) == 1, "fuzzy search: %v", err)
}

func events(client *api.Client) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	stream, err := client.EventStream().Stream(ctx, map[api.Topic][]string{api.TopicJob: {"*"}}, 0, nil)
	if !ok(err, "event stream") {
		return
	}
	_, _, err = client.Jobs().Register(sleeper("event", 0), nil)
	ok(err, "register for an event")
	for message := range stream {
		if !ok(message.Err, "event") {
			return
		}
		for _, event := range message.Events {
			job, err := event.Job()
			if err == nil && job != nil && *job.ID == "event" {
				check(event.Type == "JobRegistered", "event's type: %s", event.Type)
				return
			}
		}
	}
	check(false, "the event never came")
}
