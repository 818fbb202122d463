// `cargo jepsen judge FILE` checks the history of a run with Porcupine.
//
// It reads the JSON lines that `--history` writes. For each register, Porcupine looks for an order of the operations in which a single
// register gives the same answers. Porcupine is not part of this project, and shares no code with the simulator's own checkers.
package main

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"math"
	"os"
	"sort"
	"time"

	"github.com/anishathalye/porcupine"
)

// How long the search for one register can take.
const patience = time.Minute

// The end of an operation whose outcome is unknown. It can take effect at any later time.
const never = math.MaxInt64

// An event is the beginning of an operation (invoke) or its end: it was done (ok), it was not done (fail), or nobody knows (info).
type event struct {
	Index   int64
	Process int
	Type    string
	F       string
	// The register and the value.
	Value [2]json.RawMessage
}

// An input is what a client asked for.
type input struct {
	f        string
	old, new value
	// Whether its outcome is unknown.
	unknown bool
}

// A value of a register. No two writes have the same value, and 0 means that there is none.
type value uint64

var register = porcupine.Model{
	Init: func() any { return value(0) },
	// A write with an unknown outcome may never have been done. Then it can come last, after all reads. So it needs no case here.
	Step: func(state, in, out any) (bool, any) {
		now, asked := state.(value), in.(input)
		switch asked.f {
		case "read":
			return now == out.(value), now
		case "write":
			return true, asked.new
		case "cas":
			return now == asked.old, asked.new
		default: // delete-if also succeeds if there is no value
			if now != asked.old && now != 0 {
				return asked.unknown, now
			}
			return true, value(0)
		}
	},
	DescribeOperation: func(in, out any) string {
		asked := in.(input)
		if asked.f == "read" {
			return fmt.Sprintf("read %d", out)
		}
		return fmt.Sprintf("%s %d %d", asked.f, asked.old, asked.new)
	},
}

func main() {
	if len(os.Args) != 2 {
		fail(fmt.Errorf("usage: cargo jepsen judge HISTORY.json"))
	}
	file, err := os.Open(os.Args[1])
	if err != nil {
		fail(err)
	}
	registers, err := read(file)
	if err != nil {
		fail(fmt.Errorf("%s: %w", os.Args[1], err))
	}
	if !judge(registers, os.Stdout) {
		os.Exit(1)
	}
}

func fail(err error) {
	fmt.Fprintln(os.Stderr, "judge:", err)
	os.Exit(2)
}

// read returns the operations on each register.
func read(file io.Reader) (map[string][]porcupine.Operation, error) {
	registers := map[string][]porcupine.Operation{}
	open := map[int]event{}
	lines := bufio.NewScanner(file)
	for number := 1; lines.Scan(); number++ {
		var now event
		if err := json.Unmarshal(lines.Bytes(), &now); err != nil {
			return nil, fmt.Errorf("line %d is no event: %w", number, err)
		}
		if now.Type == "invoke" {
			open[now.Process] = now
			continue
		}
		began, known := open[now.Process]
		if !known {
			return nil, fmt.Errorf("line %d ends what never began", number)
		}
		if now.Type == "info" {
			continue
		}
		delete(open, now.Process)
		if now.Type == "ok" {
			if err := add(registers, began, now, now.Index); err != nil {
				return nil, fmt.Errorf("line %d: %w", number, err)
			}
		}
	}
	// These operations have no known end. They can take effect at any time.
	for _, began := range open {
		if began.F != "read" {
			if err := add(registers, began, began, never); err != nil {
				return nil, err
			}
		}
	}
	return registers, lines.Err()
}

func add(registers map[string][]porcupine.Operation, began, ended event, end int64) error {
	var name string
	if err := json.Unmarshal(began.Value[0], &name); err != nil {
		return err
	}
	asked, found := input{f: began.F, unknown: end == never}, value(0)
	var err error
	switch began.F {
	case "read":
		found, err = one(ended.Value[1])
	case "write":
		asked.new, err = one(began.Value[1])
	case "delete-if":
		asked.old, err = one(began.Value[1])
	case "cas":
		var both [2]json.RawMessage
		if err = json.Unmarshal(began.Value[1], &both); err == nil {
			if asked.old, err = one(both[0]); err == nil {
				asked.new, err = one(both[1])
			}
		}
	default:
		err = fmt.Errorf("no operation is called %q", began.F)
	}
	operation := porcupine.Operation{ClientId: began.Process, Input: asked, Call: began.Index, Output: found, Return: end}
	registers[name] = append(registers[name], operation)
	return err
}

func one(text json.RawMessage) (value, error) {
	var found *value
	if err := json.Unmarshal(text, &found); err != nil || found == nil {
		return 0, err
	}
	return *found, nil
}

// noticed makes the search shorter. It removes writes with an unknown outcome if nobody has seen their values. If somebody has seen the
// value, then the write took effect before that.
func noticed(history []porcupine.Operation) []porcupine.Operation {
	seen := map[value]int64{}
	for _, operation := range history {
		found := operation.Output.(value)
		if asked := operation.Input.(input); asked.f == "cas" && !asked.unknown {
			found = asked.old
		}
		if first, known := seen[found]; !known || operation.Return < first {
			seen[found] = operation.Return
		}
	}
	kept := []porcupine.Operation{}
	for _, operation := range history {
		if asked := operation.Input.(input); asked.unknown && asked.new != 0 {
			first, known := seen[asked.new]
			if !known {
				continue
			}
			operation.Return = max(first, operation.Call)
		}
		kept = append(kept, operation)
	}
	return kept
}

// judge prints a line for each register. It returns false if one of them is not linearizable.
func judge(registers map[string][]porcupine.Operation, out io.Writer) bool {
	names := []string{}
	for name := range registers {
		names = append(names, name)
	}
	sort.Strings(names)
	good := true
	for _, name := range names {
		history := noticed(registers[name])
		began := time.Now()
		verdict := porcupine.CheckOperationsTimeout(register, history, patience)
		words := map[porcupine.CheckResult]string{
			porcupine.Ok:      "linearizable",
			porcupine.Illegal: "NOT LINEARIZABLE",
			porcupine.Unknown: fmt.Sprintf("gave up after %v", patience),
		}
		fmt.Fprintf(out, "%-6s %6d operations  %s, in %.1f s\n", name, len(history), words[verdict], time.Since(began).Seconds())
		good = good && verdict != porcupine.Illegal
	}
	return good
}
