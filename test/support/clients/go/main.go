// The official Go client of the API, as people use it. The tour goes on after a fault, so that one run shows them all; it ends with "ok"
// only where there was none. Arguments: the address of an agent without ACLs, the address of one with ACLs that is not bootstrapped yet.
package main

import (
	"fmt"
	"os"
	"time"

	"github.com/hashicorp/nomad/api"
)

var faults int

// check says what is wrong, and whether it may be gone on from there.
func check(good bool, what string, arguments ...any) bool {
	if !good {
		faults++
		fmt.Printf("fault: "+what+"\n", arguments...)
	}
	return good
}

func ok(err error, what string) bool {
	return check(err == nil, "%s: %v", what, err)
}

// until waits for a condition, generously.
func until(what string, condition func() bool) bool {
	for end := time.Now().Add(60 * time.Second); time.Now().Before(end); time.Sleep(100 * time.Millisecond) {
		if condition() {
			return true
		}
	}
	return check(false, "%s: not within a minute", what)
}

func connect(address, token string) *api.Client {
	client, err := api.NewClient(&api.Config{Address: address, SecretID: token})
	if err != nil {
		fmt.Println(err)
		os.Exit(1)
	}
	return client
}

func main() {
	open := connect(os.Args[1], "")
	for _, part := range []func(*api.Client){
		jobs, versions, dispatches, allocations, deployments, nodes, namespaces, variables, services, events, operations,
	} {
		part(open)
	}
	acl(os.Args[2])
	if faults > 0 {
		fmt.Println(faults, "faults")
		os.Exit(1)
	}
	fmt.Println("ok")
}
