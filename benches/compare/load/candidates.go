package main

// The candidates of the scenario `elections`, for quorate and etcd. harness/candidates.py describes the commands and
// the events.

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"runtime/debug"
	"strings"
	"time"

	"go.etcd.io/etcd/client/v3/concurrency"
)

// Candidate campaigns, calls leads when it has won, and gives up its lead at the signal. Then it can be called again.
type Candidate func(leads func(), resign <-chan struct{}) error

// Each function makes a candidate with its own connection, as if it were a program of its own.
var candidateKinds = map[string]func(name, election, server string, ttl time.Duration) Candidate{
	"quorate": quorateCandidate,
	"etcd":    etcdCandidate,
}

// runCandidates follows the commands of its input until that ends.
func runCandidates(kind string, ttl time.Duration) error {
	newCandidate, known := candidateKinds[kind]
	if !known {
		return fmt.Errorf("unknown kind of candidates %q", kind)
	}
	// Thousands of clients have a large heap, and make little garbage.
	debug.SetGCPercent(100)
	type signals struct{ campaign, resign chan struct{} }
	candidates := map[string]signals{}
	fmt.Println("ready")
	input := bufio.NewScanner(os.Stdin)
	for input.Scan() {
		words := strings.Fields(input.Text())
		if len(words) != 4 {
			return fmt.Errorf("invalid command %q", input.Text())
		}
		command, name, election, server := words[0], words[1], words[2], words[3]
		own, exists := candidates[name]
		if !exists {
			own = signals{make(chan struct{}, 1), make(chan struct{}, 1)}
			candidates[name] = own
			candidate := newCandidate(name, election, server, ttl)
			go func() {
				for range own.campaign {
					reportFailure(name, candidate(func() { report("leads", name) }, own.resign))
				}
			}()
		}
		switch command {
		case "campaign":
			own.campaign <- struct{}{}
		case "resign":
			report("resigns", name)
			own.resign <- struct{}{}
		default:
			return fmt.Errorf("invalid command %q", input.Text())
		}
	}
	return input.Err()
}

func report(event, name string) {
	fmt.Println(event, name, time.Now().UnixMicro())
}

func reportFailure(name string, err error) {
	if err != nil {
		fmt.Printf("fails %s %q\n", name, err)
	}
}

// quorateCandidate follows the loop of docs/reference/campaigns.md. It uses net/http, as the manual's example does.
func quorateCandidate(name, election, server string, ttl time.Duration) Candidate {
	client := &http.Client{Transport: &http.Transport{}, Timeout: ttl / 2}
	lock := "http://" + server + "/v1/lock/" + election
	return func(leads func(), resign <-chan struct{}) error {
		var last struct {
			Candidate string
			Fence     uint64
		}
		for {
			sent, response := time.Now(), last
			response.Fence = 0
			if err := callJSON(client, "PUT", lock+"?ttl="+ttl.String()+"&candidate="+last.Candidate, &response); err != nil {
				reportFailure(name, err)
				time.Sleep(ttl / 10)
				continue
			}
			if last.Candidate != "" && response.Candidate != last.Candidate {
				reportFailure(name, errors.New("the candidate has expired"))
			}
			if response.Fence != 0 && response.Fence != last.Fence {
				leads()
			}
			if last = response; last.Fence == 0 {
				continue
			}
			select {
			case <-resign:
				return callJSON(client, "DELETE", lock+"?candidate="+last.Candidate, new(any))
			case <-time.After(time.Until(sent.Add(ttl / 3))):
			}
		}
	}
}

// callJSON sends a request without a body. Its errors leave out the URL, which has the candidate's secret.
func callJSON(client *http.Client, method, url string, result any) error {
	request, err := http.NewRequest(method, url, nil)
	if err != nil {
		return errors.Unwrap(err)
	}
	response, err := client.Do(request)
	if err != nil {
		return errors.Unwrap(err)
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err != nil {
		return err
	}
	if response.StatusCode != http.StatusOK {
		return refuse(response.Status, body)
	}
	return json.Unmarshal(body, result)
}

// etcdCandidate uses the election of etcd's client. It keeps its session from one campaign to the next.
func etcdCandidate(name, election, server string, ttl time.Duration) Candidate {
	var contest *concurrency.Election
	return func(leads func(), resign <-chan struct{}) error {
		if contest == nil {
			client, err := dialEtcd(server)
			if err != nil {
				return err
			}
			session, err := concurrency.NewSession(client, concurrency.WithTTL(int(ttl.Seconds())))
			if err != nil {
				return err
			}
			context.AfterFunc(session.Ctx(), func() { reportFailure(name, errors.New("the session has expired")) })
			contest = concurrency.NewElection(session, election)
		}
		if err := contest.Campaign(context.Background(), ""); err != nil {
			return err
		}
		leads()
		<-resign
		return contest.Resign(context.Background())
	}
}
