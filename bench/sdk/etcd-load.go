// The load of sdk-bench.ts, through etcd's Go client. Arguments: URL, "put" or "get", callers, keys, bytes of a value,
// milliseconds. Prints the result as JSON.
package main

import (
	"context"
	"encoding/json"
	"log"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	etcd "go.etcd.io/etcd/client/v3"
)

// Spreads the callers over several connections, as etcd's own benchmark does.
const connections = 8

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func cpuMs() float64 {
	var usage syscall.Rusage
	must(0, syscall.Getrusage(syscall.RUSAGE_SELF, &usage))
	return float64(usage.Utime.Nano()+usage.Stime.Nano()) / 1e6
}

func main() {
	number := func(at int) int { return must(strconv.Atoi(os.Args[at])) }
	url, isPut, callers, keys := os.Args[1], os.Args[2] == "put", number(3), number(4)
	// JSON, because the Node client parses the values of the same keys.
	value := strconv.Quote(strings.Repeat("x", number(5)-2))
	var clients [connections]*etcd.Client
	for at := range clients {
		clients[at] = must(etcd.New(etcd.Config{Endpoints: []string{url}}))
	}

	latencies := make([][]time.Duration, callers)
	var running sync.WaitGroup
	startCpuMs, start := cpuMs(), time.Now()
	end := start.Add(time.Duration(number(6)) * time.Millisecond)
	for caller := range callers {
		running.Add(1)
		go func() {
			defer running.Done()
			client := clients[caller%connections]
			for call := caller; time.Now().Before(end); call += callers {
				key, sent := "object-"+strconv.Itoa(call%keys), time.Now()
				if isPut {
					must(client.Put(context.Background(), key, value))
				} else {
					must(client.Get(context.Background(), key))
				}
				latencies[caller] = append(latencies[caller], time.Since(sent))
			}
		}()
	}
	running.Wait()

	result := map[string]float64{"seconds": time.Since(start).Seconds(), "clientCpuMs": cpuMs() - startCpuMs}
	all := slices.Concat(latencies...)
	slices.Sort(all)
	result["calls"] = float64(len(all))
	result["p99Ms"] = all[len(all)*99/100].Seconds() * 1e3
	must(0, json.NewEncoder(os.Stdout).Encode(result))
}
