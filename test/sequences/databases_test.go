package sequences

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/v1/tarball"

	"lattice/app"
	"lattice/test/lab"
)

// A run can have a managed Redis beside the services of its file. Each later step must leave its records alone.

func (r *run) database() string { return "cache." + r.source.project }

// canUseDatabase leaves out several machines, because the test doesn't work out what a failover may take from Redis.
func (r *run) canUseDatabase(string) bool { return len(r.machines) == 1 }

// useDatabase adds a record, and then does something that must not lose it.
func (r *run) useDatabase(variant string) error {
	db := r.database()
	if err := r.recover(); err != nil {
		return err
	}
	if r.databaseRecords == 0 {
		if err := r.sh("ltc database create %s redis --image %s", db, r.pushRedis()); err != nil {
			return err
		}
	}

	write := fmt.Sprintf("ltc database shell %s -- -e incr records </dev/null", db)
	if err := errors.Join(r.checkDatabase(), r.sh("%s", write)); err != nil {
		return err
	}
	r.databaseRecords++

	switch variant {
	case "import":
		return r.sh(`ltc database dump %s ../dump --replace && ! head -c 50 ../dump | ltc database import %[1]s &&
%s && ltc database import %[1]s ../dump`, db, write)
	case "upgrade":
		return r.sh("ltc database upgrade %s %s", db, r.pushRedis())
	case "rollback":
		return r.sh("ltc database upgrade %s %s && %s && ltc database rollback %[1]s --yes", db, r.pushRedis(), write)
	}
	return r.sh("ltc database bind %s cache", r.source.app())
}

// pushRedis returns an image with a new tag.
func (r *run) pushRedis() string {
	img, err := lab.DatabaseImage("/usr/bin/redis-server")
	must(r.t, err)
	must(r.t, tarball.WriteToFile(filepath.Join(r.repo.Dir, "../redis.tar"), name.MustParseReference("redis"), img))

	ref := fmt.Sprintf("cluster/%s/redis:%d", r.source.project, r.nextNumber())
	must(r.t, r.sh("ltc push ../redis.tar %s", ref))
	return ref
}

// checkDatabase requires that the database answers, with all its records.
func (r *run) checkDatabase() error {
	var got string
	err := r.await("the database answers", func() bool {
		out, err := r.machines[0].Shell("/", "ltc database shell "+r.database()+" -- -e incrby records 0").Output()
		got = strings.TrimSpace(string(out))
		return err == nil
	})
	if err == nil && got != fmt.Sprint(r.databaseRecords) {
		return violated(recordsLost, "the database has %s of %d records", got, r.databaseRecords)
	}
	return err
}

func withoutDatabases(apps []app.Status) []app.Status {
	return slices.DeleteFunc(apps, func(s app.Status) bool { return s.App.IsDatabase() })
}
