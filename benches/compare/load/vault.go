package main

// The data of the row Vault: leases under one prefix, whose names are scattered like hashes.

import (
	"encoding/base64"
	"fmt"
)

func fillVault(w *Workload) error {
	size := w.size("value_bytes")
	return w.fillTransactions("keys", w.size("keys"), 1, func(body []byte, row int) []byte {
		// A product with an odd number is a permutation, so no name repeats.
		high, low := uint64(row)*0x9e3779b97f4a7c15, uint64(row)*0xc2b2ae3d27d4eb4f
		body = fmt.Appendf(body, `{"KV":{"Verb":"set","Key":"vault/sys/expire/id/%016x%016x","Value":"`, high, low)
		return append(base64.StdEncoding.AppendEncode(body, randomValue(size)), `"}}`...)
	})
}
