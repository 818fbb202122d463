// Package fenced is a lock with a deadline and a fencing token. It follows the loop of docs/reference/campaigns.md.
package fenced

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"math"
	"net/http"
	"net/url"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

const ttl = 15 * time.Second

// ErrLeaseEnded is the cause of a context whose term has ended.
var ErrLeaseEnded = errors.New("the lease has ended")

// Lock is one term as the holder.
type Lock struct {
	Key      string
	Fence    uint64
	deadline *atomic.Value
}

// Deadline is the present end of the lease. After a pause of the process, it can pass just before the context ends.
func (l Lock) Deadline() time.Time { return l.deadline.Load().(time.Time) }

// WithLock waits for a lock, calls work, and resigns. The context of work ends with the term.
func WithLock(ctx context.Context, key string, work func(context.Context, Lock) error) error {
	ctx, stop := context.WithCancelCause(ctx)
	elected, candidate := make(chan Lock, 1), make(chan string, 1)
	go func() { candidate <- campaign(ctx, key, elected, func() { stop(ErrLeaseEnded) }) }()
	defer func() {
		stop(nil)
		// If this fails, the lock passes on after the TTL.
		request(context.WithoutCancel(ctx), "DELETE", "lock/"+url.PathEscape(key)+"?candidate="+<-candidate, "")
	}()
	select {
	case lock := <-elected:
		return work(ctx, lock)
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// campaign repeats the request until ctx ends. Its timer calls expire at the deadline, even while a request hangs.
func campaign(ctx context.Context, key string, elected chan<- Lock, expire func()) (candidate string) {
	lock, timer := Lock{key, 0, new(atomic.Value)}, time.AfterFunc(math.MaxInt64, expire)
	defer timer.Stop()
	for due := time.Now(); ; {
		select {
		case <-ctx.Done():
			return candidate
		case <-time.After(time.Until(due)):
		}
		var reply struct {
			Candidate      string
			Fence, LeaseMs uint64
		}
		sent := time.Now() // The lease counts from here, because the response can be delayed.
		body, err := request(ctx, "PUT", fmt.Sprintf("lock/%s?ttl=%s&candidate=%s", url.PathEscape(key), ttl, candidate), "")
		if err = cmp.Or(err, json.Unmarshal(body, &reply)); err != nil {
			if due = time.Now().Add(ttl / 10); ctx.Err() == nil {
				log.Printf("campaign for %s: %v", key, err)
			}
			continue
		}
		candidate = reply.Candidate
		if lock.Fence != 0 && reply.Fence != lock.Fence {
			expire()
		} else if deadline := sent.Add(time.Duration(reply.LeaseMs) * time.Millisecond); time.Now().Before(deadline) {
			lock.deadline.Store(deadline)
			timer.Reset(time.Until(deadline))
			if due = sent.Add(ttl / 3); lock.Fence == 0 {
				lock.Fence = reply.Fence
				elected <- lock
			}
		}
	}
}

// Put writes a key. It fails with status 409 if the lock is lost.
func (l Lock) Put(ctx context.Context, key, value string) error {
	_, err := request(ctx, "PUT", fmt.Sprintf("kv/%s?lock=%s&fence=%d", url.PathEscape(key), url.QueryEscape(l.Key), l.Fence), value)
	return err
}

// Get reads a key. A missing key is empty.
func Get(ctx context.Context, key string) (string, error) {
	value, err := request(ctx, "GET", "kv/"+url.PathEscape(key)+"?raw", "")
	if status, _ := errors.AsType[StatusError](err); status.Code == http.StatusNotFound {
		return "", nil
	}
	return string(value), err
}

// StatusError is a response with a status other than 200.
type StatusError struct {
	Code int
	Body string
}

func (e StatusError) Error() string { return fmt.Sprintf("status %d: %s", e.Code, e.Body) }

// transport trusts the CA in the file CONSUL_CACERT, or else those of the system. Unlike the errors of an http.Client, its
// errors do not show the URL, which has the secret candidate.
var transport = sync.OnceValues(func() (*http.Transport, error) {
	transport := http.DefaultTransport.(*http.Transport).Clone()
	if file := os.Getenv("CONSUL_CACERT"); file != "" {
		transport.TLSClientConfig = &tls.Config{RootCAs: x509.NewCertPool()}
		if ca, err := os.ReadFile(file); !transport.TLSClientConfig.RootCAs.AppendCertsFromPEM(ca) {
			return nil, cmp.Or(err, fmt.Errorf("%s has no certificate", file))
		}
	}
	return transport, nil
})

func request(ctx context.Context, method, path, body string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, ttl/2)
	defer cancel()
	agent := cmp.Or(os.Getenv("CONSUL_HTTP_ADDR"), "127.0.0.1:8500")
	if !strings.Contains(agent, "://") {
		agent = "http://" + agent
	}
	req, err := http.NewRequestWithContext(ctx, method, agent+"/v1/"+path, strings.NewReader(body))
	transport, errCA := transport()
	if err = cmp.Or(err, errCA); err != nil {
		return nil, err
	}
	req.Header.Set("X-Consul-Token", os.Getenv("CONSUL_HTTP_TOKEN"))
	response, err := transport.RoundTrip(req)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	content, err := io.ReadAll(response.Body)
	if response.StatusCode != http.StatusOK {
		return nil, StatusError{response.StatusCode, string(content)}
	}
	return content, err
}
