package main

import (
	"bytes"
	"context"
	"strconv"
	"time"
)

// Watcher repeats one blocking query.
type Watcher struct {
	Connection
	path, token string
	// The stamps in the previous answer are at most this.
	newest int64
}

// prepareWatchers returns when each watcher has had its first answer and the server has had time to take its next query.
func prepareWatchers(load *Load, tally *Tally) (func(context.Context), error) {
	_, err := dialAll(load.Clients, func(n int) (*Watcher, error) {
		watcher := &Watcher{path: load.path(n), token: cycle(load.Tokens, n), newest: time.Now().UnixNano()}
		watcher.address = cycle(load.Addresses, n)
		err := watcher.call("GET", watcher.path, watcher.token, nil, timeout)
		if err == nil {
			go watcher.watch(tally)
		}
		return watcher, err
	})
	time.Sleep(500 * time.Millisecond)
	return func(ctx context.Context) { <-ctx.Done() }, err
}

func (watcher *Watcher) watch(tally *Tally) {
	for {
		path := watcher.path + "?wait=10m&index=" + strconv.FormatUint(watcher.index, 10)
		if err := watcher.call("GET", path, watcher.token, nil, 11*time.Minute); err != nil {
			tally.record(0, 0, err)
			time.Sleep(time.Second)
			continue
		}
		tally.wakes.Add(1)
		watcher.recordChanges(tally)
	}
}

// recordChanges notes the age of each new stamp in the answer.
func (watcher *Watcher) recordChanges(tally *Tally) {
	now, known := time.Now(), watcher.newest
	for _, part := range bytes.Split(watcher.body, []byte(stampPrefix))[1:] {
		digits, _, _ := bytes.Cut(part, []byte(`"`))
		if stamp, err := strconv.ParseInt(string(digits), 10, 64); err == nil && stamp > known {
			tally.record(now.Sub(time.Unix(0, stamp)), len(watcher.body), nil)
			watcher.newest = max(watcher.newest, stamp)
		}
	}
}
