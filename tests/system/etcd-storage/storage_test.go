// Package storage_test runs the storage tests that Kubernetes exports, through its own etcd3 store, against quorate.
//
// This file lists the tests. server_test.go starts quorate, and store_test.go builds what the tests take as arguments.
// Start them with the script `run`.
package storage_test

import (
	"go/ast"
	"go/parser"
	"go/token"
	"path"
	"path/filepath"
	"reflect"
	"runtime"
	"strings"
	"testing"

	"k8s.io/apiserver/pkg/features"
	suite "k8s.io/apiserver/pkg/storage/testing"
	"k8s.io/apiserver/pkg/util/feature"
	"k8s.io/component-base/featuregate"
	gatetesting "k8s.io/component-base/featuregate/testing"
)

type gates map[featuregate.Feature]bool

// Case is one run of an exported function, on a new server.
type Case struct {
	function any
	// Distinguishes the runs of one function.
	variant string
	// The function's boolean arguments, in their order. The others are found by their type.
	flags []bool
	gates gates
	// Whether kube-apiserver's watch cache is in front of the store.
	cached bool
}

// With this feature, the store reads the key `compact_rev_key` in the background, which would count as a page.
var noBackgroundReads = gates{features.ListFromCacheSnapshot: false}

var cases = []Case{
	{function: suite.RunTestCreate},
	{function: suite.RunTestCreateWithTTL},
	{function: suite.RunTestCreateWithKeyExist},
	{function: suite.RunTestGet},

	{function: suite.RunTestUnconditionalDelete},
	{function: suite.RunTestConditionalDelete},
	{function: suite.RunTestDeleteWithConflict},
	{function: suite.RunTestDeleteWithSuggestion},
	{function: suite.RunTestDeleteWithSuggestionAndConflict},
	{function: suite.RunTestDeleteWithSuggestionOfDeletedObject},
	{function: suite.RunTestValidateDeletionWithSuggestion},
	{function: suite.RunTestValidateDeletionWithOnlySuggestionValid},
	{function: suite.RunTestPreconditionalDeleteWithSuggestion},
	{function: suite.RunTestPreconditionalDeleteWithOnlySuggestionPass},

	{function: suite.RunTestGuaranteedUpdate},
	{function: suite.RunTestGuaranteedUpdateWithTTL},
	{function: suite.RunTestGuaranteedUpdateChecksStoredData},
	{function: suite.RunTestGuaranteedUpdateWithConflict},
	{function: suite.RunTestGuaranteedUpdateWithSuggestionAndConflict},
	{function: suite.RunTestTransformationFailure},

	{function: suite.RunTestList, flags: []bool{false}},
	{function: suite.RunTestConsistentList, flags: []bool{false, true, false}},
	// The cache asks for a report of progress, and then answers the list itself.
	{function: suite.RunTestConsistentList, variant: "cached", flags: []bool{true, true, true}, cached: true},
	{function: suite.RunTestGetListNonRecursive},
	{function: suite.RunTestGetListRecursivePrefix},
	{function: suite.RunTestNamespaceScopedList},
	{function: suite.RunTestListPaging},
	{function: suite.RunTestListContinuation, gates: noBackgroundReads},
	{function: suite.RunTestListContinuationWithFilter, gates: noBackgroundReads},
	{function: suite.RunTestListPaginationRareObject, gates: noBackgroundReads},
	{function: suite.RunTestListInconsistentContinuation},
	{function: suite.RunTestListResourceVersionMatch},
	{function: suite.RunTestCompactRevision},
	{function: suite.RunTestStats, flags: []bool{false}, gates: gates{features.SizeBasedListCostEstimate: false}},
	{function: suite.RunTestStats, variant: "sizes", flags: []bool{true}},

	{function: suite.RunTestWatch},
	{function: suite.RunTestClusterScopedWatch},
	{function: suite.RunTestNamespaceScopedWatch},
	{function: suite.RunTestWatchFromZero},
	{function: suite.RunTestWatchFromNonZero},
	{function: suite.RunTestDeleteTriggerWatch},
	{function: suite.RunTestDelayedWatchDelivery},
	{function: suite.RunTestWatchContextCancel},
	{function: suite.RunTestWatcherTimeout},
	{function: suite.RunTestWatchDeleteEventObjectHaveLatestRV},
	{function: suite.RunTestWatchInitializationSignal},
	{function: suite.RunTestWatchError},
	{function: suite.RunWatchErrorIsBlockingFurtherEvents},
	{function: suite.RunTestWatchWithUnsafeDelete, gates: gates{features.AllowUnsafeMalformedObjectDeletion: true}},
	{function: suite.RunOptionalTestProgressNotify},
	{function: suite.RunTestWatchDispatchBookmarkEvents, flags: []bool{false}},
	// Only the cache sends the bookmarks that this test waits for.
	{function: suite.RunTestOptionalWatchBookmarksWithCorrectResourceVersion, cached: true},
	{function: suite.RunSendInitialEventsBackwardCompatibility},
	{function: suite.RunWatchSemantics},
	{function: suite.RunWatchSemanticInitialEventsExtended},
	{function: suite.RunWatchListMatchSingle},
}

// The exported functions that do not run, each with its reason.
var leftOut = map[string]string{
	"RunBenchmarkStoreList":       "a benchmark, which measures time",
	"RunBenchmarkStoreListCreate": "a benchmark, which measures time",
	"RunBenchmarkStoreStats":      "a benchmark, which measures time",
}

// The cases run one after the other, because feature gates are global.
func TestStorage(t *testing.T) {
	for _, one := range cases {
		name, _ := source(one.function)
		t.Run(strings.TrimSuffix(name+"-"+one.variant, "-"), func(t *testing.T) {
			for gate, on := range one.gates {
				gatetesting.SetFeatureGateDuringTest(t, feature.DefaultFeatureGate, gate, on)
			}
			call(t, one.function, arguments(t, startServer(t), one.cached), one.flags)
		})
	}
}

// A new version of Kubernetes can export more tests.
func TestNoneIsForgotten(t *testing.T) {
	runs := map[string]bool{}
	for _, one := range cases {
		name, _ := source(one.function)
		runs[name] = true
	}
	exported := exportedTests(t)
	for name := range exported {
		if _, listed := leftOut[name]; listed == runs[name] {
			t.Errorf("%s must be in exactly one of `cases` and `leftOut`", name)
		}
	}
	for name := range leftOut {
		if !exported[name] {
			t.Errorf("%s is in `leftOut`, but Kubernetes does not export it", name)
		}
	}
	t.Logf("%d functions are exported: %d run, and %d are left out", len(exported), len(runs), len(leftOut))
}

// exportedTests reads the names that begin with Run from the source of Kubernetes' package.
func exportedTests(t *testing.T) map[string]bool {
	_, known := source(suite.RunTestGet)
	files, err := filepath.Glob(filepath.Join(filepath.Dir(known), "*.go"))
	if err != nil || len(files) == 0 {
		t.Fatalf("there is no source beside %s: build without -trimpath", known)
	}
	names := map[string]bool{}
	for _, file := range files {
		parsed, err := parser.ParseFile(token.NewFileSet(), file, nil, parser.SkipObjectResolution)
		must(t, err)
		for _, declaration := range parsed.Decls {
			function, is := declaration.(*ast.FuncDecl)
			if is && function.Recv == nil && strings.HasPrefix(function.Name.Name, "Run") {
				names[function.Name.Name] = true
			}
		}
	}
	return names
}

// source tells the name of a function, and its file.
func source(function any) (name, file string) {
	found := runtime.FuncForPC(reflect.ValueOf(function).Pointer())
	file, _ = found.FileLine(found.Entry())
	return strings.TrimPrefix(path.Ext(found.Name()), "."), file
}

// call gives each parameter the next flag if it is boolean, and else the first offer that has its type.
func call(t *testing.T, function any, offers []any, flags []bool) {
	var given []reflect.Value
parameters:
	for wanted := range reflect.TypeOf(function).Ins() {
		if wanted.Kind() == reflect.Bool && len(flags) > 0 {
			given, flags = append(given, reflect.ValueOf(flags[0])), flags[1:]
			continue
		}
		for _, offer := range offers {
			if reflect.TypeOf(offer).AssignableTo(wanted) {
				given = append(given, reflect.ValueOf(offer))
				continue parameters
			}
		}
		t.Fatalf("there is no argument of the type %v", wanted)
	}
	if len(flags) > 0 {
		t.Fatal("the case has too many flags")
	}
	reflect.ValueOf(function).Call(given)
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
