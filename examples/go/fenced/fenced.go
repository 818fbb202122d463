// Package fenced is a lock with a fencing token, over quorate's HTTP API. docs/guides/locks.md explains the steps.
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
	"net/http"
	"net/url"
	"os"
	"strings"
	"sync"
	"time"
)

const ttl = 15 * time.Second

// ErrLeaseEnded is the cause of a context whose session could not be renewed.
var ErrLeaseEnded = errors.New("the lease has ended")

// StatusError is a response with a status other than 200.
type StatusError struct {
	Code int
	Body string
}

func (e StatusError) Error() string { return fmt.Sprintf("status %d: %s", e.Code, e.Body) }

// Lock is one grant of a lock.
type Lock struct {
	Key   string
	Fence uint64
}

// Put writes a key. It fails with status 409 if the lock is lost.
func (l Lock) Put(ctx context.Context, key, value string) error {
	path := fmt.Sprintf("kv/%s?lock=%s&fence=%d", url.PathEscape(key), url.QueryEscape(l.Key), l.Fence)
	_, _, err := request(ctx, "PUT", path, value)
	return err
}

// Get reads a key. A missing key is empty.
func Get(ctx context.Context, key string) (string, error) {
	value, _, err := request(ctx, "GET", "kv/"+url.PathEscape(key)+"?raw", "")
	if hasStatus(err, http.StatusNotFound) {
		return "", nil
	}
	return string(value), err
}

// WithLock waits for a lock, calls work, and releases the lock. The context of work ends with the lease.
func WithLock(ctx context.Context, key string, work func(context.Context, Lock) error) error {
	settings := fmt.Sprintf(`{"TTL": %q, "LockDelay": "0s", "NodeChecks": []}`, ttl)
	body, deadline, err := lease(ctx, "session/create?exact", settings)
	if err != nil {
		return err
	}
	var session struct{ ID string }
	if err := json.Unmarshal(body, &session); err != nil {
		return err
	}
	// Only the release passes the lock on before the lease ends. It comes last, so that no grant can follow it.
	defer request(context.WithoutCancel(ctx), "DELETE", "lock/"+url.PathEscape(key)+"?session="+session.ID, "")
	defer request(context.WithoutCancel(ctx), "PUT", "session/destroy/"+session.ID, "")
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	go renew(ctx, session.ID, deadline, func() { cancel(ErrLeaseEnded) })

	for {
		body, _, err := request(ctx, "PUT", "lock/"+url.PathEscape(key)+"?wait=30s&session="+session.ID, "")
		if hasStatus(err, http.StatusLocked) || hasStatus(err, http.StatusGatewayTimeout) {
			continue
		}
		if err != nil {
			return err
		}
		lock := Lock{Key: key}
		if err := json.Unmarshal(body, &lock); err != nil {
			return err
		}
		return work(ctx, lock)
	}
}

// renew keeps a session alive. Its timer calls expire at the deadline, even while a renewal hangs.
func renew(ctx context.Context, session string, deadline time.Time, expire func()) {
	timer := time.AfterFunc(time.Until(deadline), expire)
	defer timer.Stop()
	for pause := ttl / 3; ; {
		select {
		case <-ctx.Done():
			return
		case <-time.After(pause):
		}
		switch _, deadline, err := lease(ctx, "session/renew/"+session, ""); {
		case err == nil:
			timer.Reset(time.Until(deadline))
			pause = ttl / 3
		case hasStatus(err, http.StatusNotFound):
			expire()
		default:
			pause = time.Second / 2
		}
	}
}

// lease creates or renews a session. The lease counts from before the request, because the response can be delayed.
func lease(ctx context.Context, path, body string) ([]byte, time.Time, error) {
	ctx, cancel := context.WithTimeout(ctx, ttl/3)
	defer cancel()
	sent := time.Now()
	response, header, err := request(ctx, "PUT", path, body)
	if err != nil {
		return nil, sent, err
	}
	length, err := time.ParseDuration(header.Get("X-Quorate-Lease-Ms") + "ms")
	return response, sent.Add(length), err
}

// httpClient trusts the CA in the file CONSUL_CACERT, or else those of the system.
var httpClient = sync.OnceValues(func() (*http.Client, error) {
	transport := http.DefaultTransport.(*http.Transport).Clone()
	if file := os.Getenv("CONSUL_CACERT"); file != "" {
		ca, err := os.ReadFile(file)
		if err != nil {
			return nil, err
		}
		transport.TLSClientConfig = &tls.Config{RootCAs: x509.NewCertPool()}
		if !transport.TLSClientConfig.RootCAs.AppendCertsFromPEM(ca) {
			return nil, fmt.Errorf("%s has no certificate", file)
		}
	}
	return &http.Client{Transport: transport, Timeout: time.Minute}, nil
})

func request(ctx context.Context, method, path, body string) ([]byte, http.Header, error) {
	agent := cmp.Or(os.Getenv("CONSUL_HTTP_ADDR"), "127.0.0.1:8500")
	if !strings.Contains(agent, "://") {
		agent = "http://" + agent
	}
	req, err := http.NewRequestWithContext(ctx, method, agent+"/v1/"+path, strings.NewReader(body))
	if err != nil {
		return nil, nil, err
	}
	req.Header.Set("X-Consul-Token", os.Getenv("CONSUL_HTTP_TOKEN"))
	client, err := httpClient()
	if err != nil {
		return nil, nil, err
	}
	response, err := client.Do(req)
	if err != nil {
		return nil, nil, err
	}
	defer response.Body.Close()
	content, err := io.ReadAll(response.Body)
	if response.StatusCode != http.StatusOK {
		return nil, nil, StatusError{response.StatusCode, string(content)}
	}
	return content, response.Header, err
}

func hasStatus(err error, code int) bool {
	var status StatusError
	return errors.As(err, &status) && status.Code == code
}
