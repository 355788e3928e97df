package main

import (
	"bufio"
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"
)

// A database keeps values in files. Each connection sends a password, then one line for each
// request, and gets one line back.
type database struct {
	dir, password string
	mu            sync.Mutex
}

func databaseCommand(f *flag.FlagSet) func() error {
	port := f.Int("port", 5432, "")
	dir := f.String("dir", "/data", "where the values are")
	variable := f.String("password", "", "the variable with the password; it must be set")
	uid := f.Int("uid", 999, "the user, if it's started as root")

	return func() error {
		db := &database{dir: *dir}
		if *variable != "" {
			var err error
			if db.password, err = setting(*variable); err != nil {
				return err
			} else if db.password == "" {
				return fmt.Errorf("%s is not set", *variable)
			}
		}

		if err := db.prepare(*uid); err != nil {
			return err
		}

		l, err := net.Listen("tcp", ":"+strconv.Itoa(*port))
		if err != nil {
			return err
		}

		fmt.Println("ready to accept connections")
		for {
			c, err := l.Accept()
			if err != nil {
				return err
			}
			go db.serve(c)
		}
	}
}

// prepare takes possession of the directory, drops from root, and runs the scripts for a new database.
func (db *database) prepare(uid int) error {
	if err := errors.Join(os.MkdirAll(db.dir, 0o700), dropTo(uid, db.dir)); err != nil {
		return err
	}
	if there, err := os.ReadDir(db.dir); err != nil || len(there) > 0 {
		return err
	}

	scripts, err := filepath.Glob("/docker-entrypoint-initdb.d/*")
	if err != nil {
		return err
	}

	for _, name := range scripts {
		script, err := os.ReadFile(name)
		if err != nil {
			return err
		}
		for line := range strings.Lines(string(script)) {
			fmt.Println(filepath.Base(name)+":", db.do(strings.Fields(line)))
		}
	}
	return os.WriteFile(filepath.Join(db.dir, ".initialised"), nil, 0o600)
}

// dropTo gives a directory to a user and becomes that user, if it's started as root.
func dropTo(uid int, dir string) error {
	if os.Getuid() != 0 {
		return nil
	}
	err := filepath.WalkDir(dir, func(path string, _ fs.DirEntry, err error) error {
		return errors.Join(err, os.Lchown(path, uid, uid))
	})
	return errors.Join(err, syscall.Setgroups(nil), syscall.Setgid(uid), syscall.Setuid(uid))
}

func (db *database) serve(c net.Conn) {
	defer c.Close()
	lines := bufio.NewScanner(c)
	if !lines.Scan() {
		return
	}
	if lines.Text() != db.password {
		fmt.Fprintln(c, "wrong password")
		return
	}

	for lines.Scan() {
		fmt.Fprintln(c, db.do(strings.Fields(lines.Text())))
	}
}

// do answers a request: SET KEY VALUE, GET KEY, PUSH KEY VALUE, POP KEY, or PING.
func (db *database) do(request []string) string {
	db.mu.Lock()
	defer db.mu.Unlock()

	verb := ""
	if len(request) > 0 {
		verb = request[0]
	}

	file := func() string { return filepath.Join(db.dir, filepath.Base(request[1])) }
	switch {
	case verb == "PING":
		return "PONG"
	case verb == "SET" && len(request) == 3:
		return result(os.WriteFile(file(), []byte(request[2]), 0o600))
	case verb == "GET" && len(request) == 2:
		b, _ := os.ReadFile(file())
		return string(b)
	case verb == "PUSH" && len(request) == 3:
		b, _ := os.ReadFile(file())
		return result(os.WriteFile(file(), append(b, request[2]+"\n"...), 0o600))
	case verb == "POP" && len(request) == 2:
		b, _ := os.ReadFile(file())
		first, rest, _ := strings.Cut(string(b), "\n")
		if err := os.WriteFile(file(), []byte(rest), 0o600); err != nil {
			return err.Error()
		}
		return first
	}

	return "no such request"
}

func result(err error) string {
	if err != nil {
		return err.Error()
	}
	return "OK"
}

// queryDatabase sends one request to a database.
func queryDatabase(address, password, request string) (string, error) {
	c, err := net.DialTimeout("tcp", address, 5*time.Second)
	if err != nil {
		return "", err
	}
	defer c.Close()

	if err := c.SetDeadline(time.Now().Add(5 * time.Second)); err != nil {
		return "", err
	}
	if _, err := fmt.Fprintf(c, "%s\n%s\n", password, request); err != nil {
		return "", err
	}

	answer, err := bufio.NewReader(c).ReadString('\n')
	return strings.TrimSuffix(answer, "\n"), err
}

// queryCommand is the client: for migrations and health checks.
func queryCommand(f *flag.FlagSet) func() error {
	address := f.String("address", "localhost:5432", "")
	variable := f.String("password", "", "the variable with the password")
	want := f.String("want", "", "fail if the answer is another one")
	return func() error {
		password, err := setting(*variable)
		if err != nil {
			return err
		}

		answer, err := queryDatabase(*address, password, strings.Join(f.Args(), " "))
		if err == nil && *want != "" && answer != *want {
			err = fmt.Errorf("the answer is %q, not %q", answer, *want)
		}
		if err == nil {
			fmt.Println(answer)
		}
		return err
	}
}

// workerCommand takes jobs from a queue and stores what it made of them.
func workerCommand(f *flag.FlagSet) func() error {
	address := f.String("address", "redis:6379", "")
	return func() error {
		for ; ; time.Sleep(50 * time.Millisecond) {
			job, err := queryDatabase(*address, "", "POP jobs")
			if err == nil && job != "" {
				_, err = queryDatabase(*address, "", "SET "+job+" done")
			}
			if err != nil {
				fmt.Fprintln(os.Stderr, err)
			}
		}
	}
}
