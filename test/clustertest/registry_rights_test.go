package clustertest_test

import (
	"testing"

	"lattice/test/clustertest"
)

func TestRegistryRights(t *testing.T) { clustertest.Virtual(t, testRegistryRights) }
