// The official Go client of the API, as people use it: keys, lock, semaphore, services, sessions, a watch plan.
// It ends with "ok" or with what was wrong.
package main

import (
	"fmt"
	"log"
	"os"
	"time"

	"github.com/hashicorp/consul/api"
	"github.com/hashicorp/consul/api/watch"
)

func must(err error, what string) {
	if err != nil {
		log.Fatalf("%s: %v", what, err)
	}
}

func check(good bool, what string) {
	if !good {
		log.Fatal(what)
	}
}

func keys(client *api.Client) {
	kv := client.KV()
	_, err := kv.Put(&api.KVPair{Key: "go/a", Value: []byte("1"), Flags: 18446744073709551615}, nil)
	must(err, "put")
	pair, meta, err := kv.Get("go/a", &api.QueryOptions{RequireConsistent: true})
	must(err, "get")
	check(string(pair.Value) == "1" && pair.Flags == 18446744073709551615, "the value and its flags come back")
	check(meta.LastIndex == pair.ModifyIndex && meta.KnownLeader, "the meta of a read")
	pair.Value = []byte("2")
	swapped, _, err := kv.CAS(pair, nil)
	must(err, "cas")
	check(swapped, "cas at the index")
	swapped, _, err = kv.CAS(pair, nil)
	must(err, "cas")
	check(!swapped, "cas at an older index")
	pairs, _, err := kv.List("go/", nil)
	must(err, "list")
	check(len(pairs) == 1, "list")
	ok, response, _, err := kv.Txn(api.KVTxnOps{
		{Verb: api.KVSet, Key: "go/txn", Value: []byte("x")},
		{Verb: api.KVCheckNotExists, Key: "go/a"},
	}, nil)
	must(err, "txn")
	check(!ok && len(response.Errors) == 1, "a transaction that is rolled back")
	none, _, err := kv.Get("go/txn", nil)
	must(err, "get of nothing")
	check(none == nil, "the transaction left nothing")
}

func locks(client *api.Client) {
	lock, err := client.LockKey("go/lock")
	must(err, "lock")
	lost, err := lock.Lock(nil)
	must(err, "lock")
	other, err := client.LockOpts(&api.LockOptions{Key: "go/lock", LockTryOnce: true, LockWaitTime: time.Second})
	must(err, "other lock")
	held, err := other.Lock(nil)
	must(err, "other lock")
	check(held == nil, "two hold the lock")
	select {
	case <-lost:
		log.Fatal("the lock was lost")
	default:
	}
	must(lock.Unlock(), "unlock")
	held, err = other.Lock(nil)
	must(err, "the other's turn")
	check(held != nil, "the other gets the lock")
	must(other.Unlock(), "the other's unlock")

	one, err := client.SemaphorePrefix("go/semaphore", 1)
	must(err, "semaphore")
	_, err = one.Acquire(nil)
	must(err, "acquire")
	two, err := client.SemaphoreOpts(&api.SemaphoreOptions{Prefix: "go/semaphore", Limit: 1, SemaphoreTryOnce: true, SemaphoreWaitTime: time.Second})
	must(err, "second semaphore")
	slot, err := two.Acquire(nil)
	must(err, "second acquire")
	check(slot == nil, "the semaphore lets two in")
	must(one.Release(), "release")
}

func services(client *api.Client, address string) {
	seen := make(chan int, 16)
	plan, err := watch.Parse(map[string]interface{}{"type": "service", "service": "goweb", "passingonly": true})
	must(err, "watch")
	plan.Handler = func(_ uint64, data interface{}) { seen <- len(data.([]*api.ServiceEntry)) }
	go func() { must(plan.Run(address), "watch") }()
	wait := func(count int) {
		deadline := time.After(30 * time.Second)
		for {
			select {
			case n := <-seen:
				if n == count {
					return
				}
			case <-deadline:
				log.Fatalf("the watch never saw %d instances", count)
			}
		}
	}
	agent := client.Agent()
	must(agent.ServiceRegister(&api.AgentServiceRegistration{
		ID: "goweb-1", Name: "goweb", Port: 80, Tags: []string{"v1"},
		Check: &api.AgentServiceCheck{TTL: "60s"},
	}), "register")
	must(agent.UpdateTTL("service:goweb-1", "fine", api.HealthPassing), "ttl")
	wait(1)
	entries, _, err := client.Health().Service("goweb", "v1", true, &api.QueryOptions{AllowStale: true})
	must(err, "health")
	check(len(entries) == 1 && entries[0].Service.Port == 80, "health")
	must(agent.EnableServiceMaintenance("goweb-1", "upgrade"), "maintenance")
	wait(0)
	must(agent.ServiceDeregister("goweb-1"), "deregister")
	plan.Stop()
	nodes, _, err := client.Catalog().Nodes(nil)
	must(err, "nodes")
	check(len(nodes) >= 1, "nodes")
}

func rest(client *api.Client) {
	id, _, err := client.Session().Create(&api.SessionEntry{TTL: "10s", Behavior: api.SessionBehaviorDelete}, nil)
	must(err, "session")
	entry, _, err := client.Session().Renew(id, nil)
	must(err, "renew")
	check(entry.ID == id, "renew")
	_, err = client.Session().Destroy(id, nil)
	must(err, "destroy")
	query, _, err := client.PreparedQuery().Create(&api.PreparedQueryDefinition{Name: "q", Service: api.ServiceQuery{Service: "consul"}}, nil)
	must(err, "query")
	_, _, err = client.PreparedQuery().Execute("q", nil)
	must(err, "execute")
	_, err = client.PreparedQuery().Delete(query, nil)
	must(err, "delete query")
	_, _, err = client.Event().Fire(&api.UserEvent{Name: "deploy", Payload: []byte("v2")}, nil)
	must(err, "event")
	leader, err := client.Status().Leader()
	must(err, "leader")
	check(leader != "", "leader")
	self, err := client.Agent().Self()
	must(err, "self")
	check(self["Config"]["NodeName"] != nil, "self")
}

func main() {
	address := os.Args[1]
	client, err := api.NewClient(&api.Config{Address: address})
	must(err, "client")
	keys(client)
	locks(client)
	services(client, address)
	rest(client)
	fmt.Println("ok")
}
