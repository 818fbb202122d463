package main

import (
	"encoding/binary"
	"math/rand/v2"
	"strconv"
	"strings"
	"time"
)

// Load says what to send. harness/load.py describes the fields.
type Load struct {
	Protocol   string
	Addresses  []string
	Method     string
	Paths      []string
	Bodies     []string
	Tokens     []string
	ValueBytes int `json:"value_bytes"`
	Expect     string
	Source     string
	Clients    int
	Rate       float64
	Seconds    float64
	Count      int
	Revision   int64
}

// What precedes the time at which a change was sent.
const stampPrefix = "sent-at:"

// Keeps {n} different from that of earlier runs.
var firstNumber = int(time.Now().UnixMicro())

func cycle[T any](list []T, n int) (zero T) {
	if len(list) == 0 {
		return zero
	}
	return list[n%len(list)]
}

func (load *Load) path(n int) string {
	path := cycle(load.Paths, n)
	if strings.Contains(path, "{n}") {
		return strings.ReplaceAll(path, "{n}", strconv.Itoa(firstNumber+n))
	}
	return path
}

func (load *Load) body(n int) []byte {
	if load.ValueBytes > 0 {
		return randomBytes(load.ValueBytes)
	}
	if len(load.Bodies) == 0 {
		return nil
	}
	status := cycle([]string{"critical", "passing"}, n/len(load.Bodies))
	body := strings.ReplaceAll(cycle(load.Bodies, n), "{flip}", status)
	return []byte(strings.ReplaceAll(body, "{stamp}", stampPrefix+strconv.FormatInt(time.Now().UnixNano(), 10)))
}

// randomBytes makes a value that a store can neither compress nor skip as unchanged.
func randomBytes(size int) []byte {
	value := make([]byte, 0, size+8)
	for len(value) < size {
		value = binary.LittleEndian.AppendUint64(value, rand.Uint64())
	}
	return value[:size]
}
