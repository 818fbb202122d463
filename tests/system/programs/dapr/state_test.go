// Package dapr runs Dapr's conformance suite for state stores against the etcd endpoints in $ENDPOINTS.
package dapr

import (
	"os"
	"testing"

	"github.com/dapr/components-contrib/state"
	"github.com/dapr/components-contrib/state/etcd"
	suite "github.com/dapr/components-contrib/tests/conformance/state"
	"github.com/dapr/kit/logger"
)

// The optional parts of the suite that Dapr itself runs with etcd.
var operations = []string{"transaction", "etag", "first-write", "ttl", "actorStateStore", "keyslike"}

func TestV1(t *testing.T) { conform(t, "etcd.v1", etcd.NewEtcdStateStoreV1) }

func TestV2(t *testing.T) { conform(t, "etcd.v2", etcd.NewEtcdStateStoreV2) }

func conform(t *testing.T, component string, newStore func(logger.Logger) state.Store) {
	config, err := suite.NewTestConfig(component, operations, nil)
	if err != nil {
		t.Fatal(err)
	}
	properties := map[string]string{"endpoints": os.Getenv("ENDPOINTS"), "keyPrefixPath": component}
	suite.ConformanceTests(t, properties, newStore(logger.NewLogger(component)), config)
}
