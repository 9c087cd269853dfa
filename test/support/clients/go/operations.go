package main

import (
	"bytes"
	"io"
	"time"

	"github.com/hashicorp/nomad/api"
)

func operations(client *api.Client) {
	leader, err := client.Status().Leader()
	check(err == nil && leader != "", "leader: %v", err)
	peers, err := client.Status().Peers()
	check(err == nil && len(peers) == 1, "peers: %v", err)
	regions, err := client.Regions().List()
	check(err == nil && len(regions) == 1, "regions: %v", err)
	self, err := client.Agent().Self()
	check(err == nil && self.Stats["nomad"]["leader"] == "true", "self: %v", err)
	name, err := client.Agent().NodeName()
	check(err == nil && name != "", "node's name: %v", err)
	health, err := client.Agent().Health()
	check(err == nil && health.Server.Ok && health.Client.Ok, "health: %v", err)
	members, err := client.Agent().Members()
	check(err == nil && len(members.Members) == 1 && members.Members[0].Status == "alive", "members: %v", err)
	servers, err := client.Agent().Servers()
	check(err == nil && len(servers) == 1, "servers: %v", err)
	host, err := client.Agent().Host("", "", nil)
	check(err == nil && host.HostData.OS != "", "host: %v", err)
	raft, err := client.Operator().RaftGetConfiguration(nil)
	check(err == nil && len(raft.Servers) == 1 && raft.Servers[0].Leader, "raft: %v", err)
	autopilot, _, err := client.Operator().AutopilotGetConfiguration(nil)
	if ok(err, "autopilot") {
		autopilot.CleanupDeadServers = true
		swapped, _, err := client.Operator().AutopilotCASConfiguration(autopilot, nil)
		check(err == nil && swapped, "autopilot's configuration: %v", err)
	}
	healthy, _, err := client.Operator().AutopilotServerHealth(nil)
	check(err == nil && healthy.Healthy, "autopilot's health: %v", err)
	scheduler, _, err := client.Operator().SchedulerGetConfiguration(nil)
	if ok(err, "scheduler") {
		set, _, err := client.Operator().SchedulerCASConfiguration(scheduler.SchedulerConfig, nil)
		check(err == nil && set.Updated, "scheduler's configuration: %v", err)
	}
	metrics, _, err := client.Operator().MetricsSummary(nil)
	check(err == nil && len(metrics.Gauges) > 0, "metrics: %v", err)
	snapshot, err := client.Operator().Snapshot(nil)
	if ok(err, "snapshot") {
		archive, err := io.ReadAll(snapshot)
		ok(err, "the snapshot, with its checksum")
		_, err = client.Operator().SnapshotRestore(bytes.NewReader(archive), nil)
		ok(err, "restore")
	}
	keys, _, err := client.Keyring().List(nil)
	check(err == nil && len(keys) == 1, "keys: %v", err)
	_, _, err = client.Keyring().Rotate(nil, nil)
	ok(err, "rotation")
	stop := make(chan struct{})
	frames, errors := client.Agent().Monitor(stop, &api.QueryOptions{Params: map[string]string{"log_level": "debug"}})
	_, _, _ = client.Jobs().Deregister("event", true, nil)
	select {
	case <-frames:
	case err := <-errors:
		ok(err, "monitor")
	case <-time.After(5 * time.Second):
		// A quiet agent sends only heartbeats.
	}
	close(stop)
	count, _, err := client.Evaluations().Count(nil)
	check(err == nil && count.Count > 0, "count of evaluations: %v", err)
	_, _, err = client.Jobs().Deregister("tour", false, nil)
	ok(err, "deregister")
	until("the job is dead", func() bool {
		job, _, err := client.Jobs().Info("tour", nil)
		return err == nil && *job.Status == "dead"
	})
	ok(client.System().ReconcileSummaries(), "reconcile summaries")
	until("the dead job is collected", func() bool {
		// A job is dead when its allocations are told to stop, and is garbage when their node says that they have.
		ok(client.System().GarbageCollect(), "collect garbage")
		_, _, err := client.Jobs().Info("tour", nil)
		return err != nil
	})
}

func acl(address string) {
	anonymous := connect(address, "")
	_, _, err := anonymous.Jobs().List(nil)
	check(err != nil, "nothing without a token")
	root, _, err := anonymous.ACLTokens().Bootstrap(nil)
	if !ok(err, "bootstrap") {
		return
	}
	management := connect(address, root.SecretID)
	_, err = management.ACLPolicies().Upsert(&api.ACLPolicy{
		Name:  "reader",
		Rules: `namespace "default" { policy = "read" }`,
	}, nil)
	ok(err, "policy")
	role, _, err := management.ACLRoles().Create(&api.ACLRole{Name: "readers", Policies: []*api.ACLRolePolicyLink{{Name: "reader"}}}, nil)
	if !ok(err, "role") {
		return
	}
	token, _, err := management.ACLTokens().Create(&api.ACLToken{
		Name: "tour", Type: "client", ExpirationTTL: time.Hour,
		Roles: []*api.ACLTokenRoleLink{{ID: role.ID}},
	}, nil)
	if !ok(err, "token") {
		return
	}
	check(token.ExpirationTime != nil && token.SecretID != "", "token: %+v", token)
	reader := connect(address, token.SecretID)
	_, _, err = reader.Jobs().List(nil)
	ok(err, "a list with the token")
	_, _, err = reader.Jobs().Register(sleeper("denied", 1), nil)
	check(err != nil, "no register with a reader's token")
	self, _, err := reader.ACLTokens().Self(nil)
	check(err == nil && self.AccessorID == token.AccessorID, "self: %v", err)
	oneTime, _, err := management.ACLTokens().UpsertOneTimeToken(nil)
	if ok(err, "one-time token") {
		exchanged, _, err := anonymous.ACLTokens().ExchangeOneTimeToken(oneTime.OneTimeSecretID, nil)
		check(err == nil && exchanged.AccessorID == root.AccessorID, "exchange: %v", err)
	}
	list, _, err := management.ACLTokens().List(nil)
	check(err == nil && len(list) == 2, "tokens: %v", err)
	_, err = management.ACLTokens().Delete(token.AccessorID, nil)
	ok(err, "token deleted")
	_, _, err = reader.Jobs().List(nil)
	check(err != nil, "a deleted token opens nothing")
}
