package main

import (
	"fmt"
	"slices"
	"time"
)

// After this long, autopilot has made all servers voters, and the threads of the start have ended.
const settling = 30 * time.Second

// An idleAgent is a process with what it had used when the measurement began.
type idleAgent struct {
	role     string
	program  agent
	pid      int
	cpu      time.Duration
	switches float64
}

// compareIdle runs three secured servers and a client of each program at the same time, so that
// other load on the machine affects all alike.
func compareIdle(programs []agent) {
	var clusters []*cluster
	for _, program := range programs {
		c, manager := launchSecured(program, 1, func(string) string { return "" })
		defer c.stop()
		c.program = manager
		awaitCall(manager, c.hosts[servers], "PUT", "kv/ready", "")
		clusters = append(clusters, c)
	}
	time.Sleep(settling)
	var agents []idleAgent
	for p, c := range clusters {
		leaderAt := slices.IndexFunc(c.hosts[:servers], c.leads)
		require(leaderAt >= 0, "a cluster has no leader")
		for n, process := range c.processes {
			role, pid := "follower", process.Process.Pid
			switch n {
			case leaderAt:
				role = "leader"
			case servers:
				role = "client"
			}
			agents = append(agents, idleAgent{role, programs[p], pid, processCPU(pid), usageOf(pid).switches})
		}
	}
	time.Sleep(*idleTime)
	fmt.Println("| agent | program | CPU, ms/s | wake-ups/s | anonymous memory, MiB |")
	fmt.Println("|---|---|---|---|---|")
	for _, role := range []string{"leader", "follower", "client"} {
		for _, idle := range agents {
			if idle.role == role {
				idle.print(idleTime.Seconds())
			}
		}
	}
}

func (a idleAgent) print(seconds float64) {
	cpuMillis := (processCPU(a.pid) - a.cpu).Seconds() * 1e3
	switches := usageOf(a.pid).switches - a.switches
	fmt.Printf("| %s | %v | %.2f | %.1f | %.1f |\n", a.role, a.program, cpuMillis/seconds, switches/seconds,
		statusMiB(a.pid, "RssAnon:"))
}
