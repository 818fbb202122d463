// Package vitess runs Vitess's suite for topology servers against the server in $ADDRESS, with the driver in $DRIVER.
package vitess

import (
	"fmt"
	"os"
	"path"
	"testing"

	"vitess.io/vitess/go/vt/proto/topodata"
	"vitess.io/vitess/go/vt/topo"
	_ "vitess.io/vitess/go/vt/topo/consultopo"
	_ "vitess.io/vitess/go/vt/topo/etcd2topo"
	suite "vitess.io/vitess/go/vt/topo/test"
	_ "vitess.io/vitess/go/vt/topo/zk2topo"
)

func TestTopology(t *testing.T) {
	driver, address := os.Getenv("DRIVER"), os.Getenv("ADDRESS")
	opened := 0
	// Each check gets an empty topology with one cell.
	open := func() *topo.Server {
		opened++
		root := fmt.Sprint(os.Getenv("ROOT"), opened)
		server, err := topo.OpenServer(driver, address, path.Join(root, topo.GlobalCell))
		if err != nil {
			t.Fatal(err)
		}
		cell := &topodata.CellInfo{ServerAddress: address, Root: path.Join(root, suite.LocalCellName)}
		if err := server.CreateCellInfo(t.Context(), suite.LocalCellName, cell); err != nil {
			t.Fatal(err)
		}
		return server
	}
	// Vitess's driver for ZooKeeper lacks the call List, whose check would end the suite as skipped.
	lacking := map[string][]string{"zk2": {"checkList"}}
	suite.TopoServerTestSuite(t, t.Context(), open, lacking[driver])
}
