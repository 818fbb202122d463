// A new quorate for each test.

package storage_test

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"syscall"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/kubernetes"
	"go.uber.org/zap"
)

// The longest wait for a condition. It only ends a test that would hang.
const patience = time.Minute

// Each server has its own port, because Kubernetes remembers what it has learned about an address.
var lastPort = 23790

// startServer returns a client of a server that has a leader and no keys. Both end with the test.
func startServer(t *testing.T) *kubernetes.Client {
	program := os.Getenv("QUORATE")
	if program == "" {
		t.Fatal("QUORATE is not set: start the tests with the script `run`")
	}
	lastPort++
	address := fmt.Sprintf("127.0.0.1:%d", lastPort)
	var log bytes.Buffer
	agent := exec.Command(program, "agent", "-dev", fmt.Sprintf("-hcl=ports { etcd = %d }", lastPort))
	agent.Stdout, agent.Stderr = &log, &log
	// A panic or a timeout skips the cleanup.
	agent.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	must(t, agent.Start())
	ended := make(chan struct{})
	go func() {
		agent.Wait()
		close(ended)
	}()
	checkRunning := func() {
		select {
		case <-ended:
			t.Fatalf("the server has ended: %v", agent.ProcessState)
		default:
		}
	}
	t.Cleanup(func() {
		agent.Process.Kill()
		<-ended
		if t.Failed() {
			t.Logf("the server's log:\n%s", &log)
		}
	})
	t.Cleanup(checkRunning)
	waitFor(t, "a healthy server", func() bool {
		checkRunning()
		return isHealthy(t.Context(), address)
	})

	client, err := kubernetes.New(clientv3.Config{Endpoints: []string{address}, Logger: zap.NewNop()})
	must(t, err)
	t.Cleanup(func() { client.Close() })
	return client
}

func isHealthy(ctx context.Context, address string) bool {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	request, _ := http.NewRequestWithContext(ctx, "GET", "http://"+address+"/health", nil)
	answer, err := http.DefaultClient.Do(request)
	if err != nil {
		return false
	}
	defer answer.Body.Close()
	body, _ := io.ReadAll(answer.Body)
	return bytes.Contains(body, []byte(`"health":"true"`))
}

func waitFor(t *testing.T, what string, condition func() bool) {
	t.Helper()
	for begun := time.Now(); !condition(); time.Sleep(50 * time.Millisecond) {
		if time.Since(begun) > patience {
			t.Fatalf("gave up waiting for %s", what)
		}
	}
}
