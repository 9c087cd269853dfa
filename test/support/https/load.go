// Full load on a proxy: `load -address IP:PORT -domains A,B -duration 3s`. It repeats no request, resumes no TLS
// session, and prints one line of JSON. Unlike wrk, it gives each connection its own server name.
package main

import (
	"bufio"
	"crypto/tls"
	"encoding/json"
	"errors"
	"flag"
	"io"
	"net"
	"net/http"
	"os"
	"sort"
	"strings"
	"sync"
	"time"
)

const timeout = 30 * time.Second

var (
	address     = flag.String("address", "", "the proxy")
	domainList  = flag.String("domains", "", "the domains, which the connections take in turn")
	duration    = flag.Duration("duration", time.Second, "how long to start requests")
	connections = flag.Int("connections", 32, "how many connections are open at a time")
	requests    = flag.Int("requests", 1<<30, "how many requests a connection carries")
)

var (
	mutex       sync.Mutex
	opened      int
	latenciesMs []float64
	// How often each error, body and certificate was seen.
	failures, bodies, serials = map[string]int{}, map[string]int{}, map[string]int{}
)

func locked(change func()) {
	mutex.Lock()
	defer mutex.Unlock()
	change()
}

func useConnection(domain string, end time.Time) error {
	started := time.Now()
	settings := &tls.Config{ServerName: domain, InsecureSkipVerify: true, CurvePreferences: []tls.CurveID{tls.X25519}}
	connection, err := tls.DialWithDialer(&net.Dialer{Timeout: timeout}, "tcp", *address, settings)
	if err != nil {
		return err
	}
	defer connection.Close()
	locked(func() { serials[connection.ConnectionState().PeerCertificates[0].SerialNumber.Text(16)]++ })
	reader := bufio.NewReader(connection)
	for count := 1; count <= *requests && started.Before(end); count++ {
		request := "GET / HTTP/1.1\r\nHost: " + domain + "\r\n"
		if count == *requests {
			// The side that closes first keeps the port for a minute, and the caller has too few for that.
			request += "Connection: close\r\n"
			defer reader.ReadByte()
		}
		connection.SetDeadline(started.Add(timeout))
		connection.Write([]byte(request + "\r\n"))
		response, err := http.ReadResponse(reader, nil)
		if err != nil {
			return err
		}
		body, err := io.ReadAll(response.Body)
		if err != nil {
			return err
		}
		if response.StatusCode != http.StatusOK {
			return errors.New(response.Status)
		}
		locked(func() {
			latenciesMs = append(latenciesMs, time.Since(started).Seconds()*1000)
			bodies[string(body)]++
		})
		if response.Close {
			break
		}
		started = time.Now()
	}
	return nil
}

func main() {
	flag.Parse()
	domains, started := strings.Split(*domainList, ","), time.Now()
	var callers sync.WaitGroup
	for count := 0; count < *connections; count++ {
		callers.Add(1)
		go func() {
			defer callers.Done()
			for time.Since(started) < *duration {
				var domain string
				locked(func() { domain, opened = domains[opened%len(domains)], opened+1 })
				if err := useConnection(domain, started.Add(*duration)); err != nil {
					parts := strings.Split(err.Error(), ": ")
					locked(func() { failures[parts[len(parts)-1]]++ })
				}
			}
		}()
	}
	callers.Wait()
	calls := len(latenciesMs)
	rate := float64(calls) / time.Since(started).Seconds()
	sorted := append(latenciesMs, 0)
	sort.Float64s(sorted)
	json.NewEncoder(os.Stdout).Encode(map[string]any{
		"calls": calls, "rate": rate, "p99Ms": sorted[calls*99/100], "longestMs": sorted[calls],
		"failures": failures, "bodies": bodies, "serials": serials,
	})
}
