// Writer stands in for a database in the sequence test. It locks its files, appends numbered records to them, and shows
// them to the test's witness before and after each write. It answers HTTP at port 8080.
//
//	STORES   NAME=PATH for each file, separated by spaces. A path that ends in / is a directory with a file for each instance.
//	SERVICE  the name of the service
//	WITNESS  the URL for reports. Without it, the writer only prints what it finds when it starts.
//	BROKEN   makes it fail after its first write; "late": after its port has been open for five seconds
//	FORK     "yes" marks its records as a fork's, which can't reach the witness
package main

import (
	"bytes"
	"cmp"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"os"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"
	"time"
)

// report, store and orders are documented in witness_test.go.
type report struct {
	Writer, Service, Index, Variable, Image string
	Stopping, HasBallast, Broken            bool
	Stores                                  []*store
}

type store struct {
	Name, Records, Error string
	Contended            bool

	path string
	file *os.File
}

type orders struct{ Crash, Idle, Ballast bool }

var client = http.Client{Timeout: 10 * time.Second}

func main() {
	if len(os.Args) > 1 && os.Args[1] == "variable" {
		fmt.Println("VARIABLE=" + os.Getenv("VARIABLE"))
		return
	}
	if len(os.Args) > 1 && os.Args[1] == "stores" {
		printStores()
		return
	}
	if len(os.Args) > 1 { // the health check
		if _, err := net.Dial("tcp", "127.0.0.1:8080"); err != nil {
			log.Fatal(err)
		}
		return
	}

	name := rand.Text()[:5]
	if os.Getenv("FORK") == "yes" {
		name = "fork" + name
		os.Unsetenv("WITNESS")
	}

	stop := make(chan os.Signal, 1)
	signal.Notify(stop, syscall.SIGTERM)
	r := &report{
		Writer:   name,
		Service:  os.Getenv("SERVICE"),
		Index:    index(),
		Variable: os.Getenv("VARIABLE"),
		Image:    os.Getenv("IMAGE"),
		Broken:   os.Getenv("BROKEN") != "",
	}

	for _, field := range strings.Fields(os.Getenv("STORES")) {
		name, path, _ := strings.Cut(field, "=")
		if strings.HasSuffix(path, "/") {
			path += "records-" + r.Index
		} else if r.Index != "0" {
			continue
		}
		r.Stores = append(r.Stores, open(name, path))
	}

	r.send()
	r.write()
	next := r.send()
	if os.Getenv("BROKEN") == "late" {
		ln, err := net.Listen("tcp", ":8080")
		if err != nil {
			log.Fatal(err)
		}
		time.Sleep(5 * time.Second)
		ln.Close()
	}
	if r.Broken {
		log.Fatal("this version is broken")
	}

	http.HandleFunc("/", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, r.Writer) })
	http.HandleFunc("/error", func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusInternalServerError) })
	http.HandleFunc("/print", func(_ http.ResponseWriter, req *http.Request) { fmt.Print(req.FormValue("text")) })
	go func() { log.Fatal(http.ListenAndServe(":8080", nil)) }()

	for !r.Stopping {
		select {
		case <-time.After(300 * time.Millisecond):
		case <-stop:
			r.Stopping = true
			r.send()
			time.Sleep(300 * time.Millisecond) // a database also writes while it shuts down
		}

		if !next.Idle {
			r.write()
		}
		r.setBallast(next.Ballast)
		next = r.send()
	}
}

// printStores prints the files of the first instance as JSON.
func printStores() {
	var all []store
	for _, field := range strings.Fields(os.Getenv("STORES")) {
		var s store
		s.Name, s.path, _ = strings.Cut(field, "=")
		if strings.HasSuffix(s.path, "/") {
			s.path += "records-0"
		}
		s.read()
		all = append(all, s)
	}
	json.NewEncoder(os.Stdout).Encode(all)
}

// index returns the index of this instance. A Compose service isn't told, so it asks the witness.
func index() string {
	if index := os.Getenv("INSTANCE_INDEX"); index != "" || os.Getenv("WITNESS") == "" {
		return cmp.Or(index, "0")
	}

	host, _ := os.Hostname()
	for ; ; time.Sleep(100 * time.Millisecond) {
		resp, err := client.Get(os.Getenv("WITNESS") + "/index/" + host)
		if err != nil {
			continue
		}
		index, _ := io.ReadAll(resp.Body)
		resp.Body.Close()
		if len(index) > 0 {
			return string(index)
		}
	}
}

// open opens and locks a file until the process ends. Unlike a file with a process ID, the lock works across containers.
func open(name, path string) *store {
	s := &store{Name: name, path: path}
	syscall.Umask(0)
	err := s.lock()
	s.Contended = errors.Is(err, syscall.EWOULDBLOCK)
	s.note(err)
	s.read()
	log.Printf("%s has %d records; second writer: %v", path, strings.Count(s.Records, "\n"), s.Contended)
	return s
}

// lock opens the file, and takes its lock.
func (s *store) lock() (err error) {
	if err := os.MkdirAll(filepath.Dir(s.path), 0o777); err != nil {
		return err
	}
	if s.file, err = os.OpenFile(s.path, os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o666); err != nil {
		return err
	}
	return syscall.Flock(int(s.file.Fd()), syscall.LOCK_EX|syscall.LOCK_NB)
}

func (s *store) note(err error) {
	if err != nil && s.Error == "" {
		s.Error = err.Error()
	}
}

func (s *store) read() {
	records, err := os.ReadFile(s.path)
	s.note(err)
	s.Records = string(records)
}

// write appends a record to each store. It doesn't sync, because the test's machines share a kernel that never fails.
func (r *report) write() {
	for _, s := range r.Stores {
		if s.Error == "" {
			_, err := fmt.Fprintln(s.file, strings.Count(s.Records, "\n")+1, r.Writer)
			s.note(err)
			s.read()
		}
	}
}

// setBallast changes or removes a large file beside the first store. A backup has to copy that file during its pause.
func (r *report) setBallast(wanted bool) {
	const megabytes = 256

	r.HasBallast = wanted
	if len(r.Stores) == 0 || r.Index != "0" {
		return
	}

	path := r.Stores[0].path + ".ballast"
	if !wanted {
		os.Remove(path)
		return
	}

	f, err := os.OpenFile(path, os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o666)
	if err != nil {
		return // the pause is only shorter
	}
	defer f.Close()

	if size, _ := f.Seek(0, io.SeekEnd); size == 0 {
		megabyte := bytes.Repeat([]byte("x"), 1<<20)
		for range megabytes {
			f.Write(megabyte)
			f.Sync() // dirty pages count towards the container's memory
		}
	}
	f.WriteString("x")
}

// send reports to the witness and returns its orders. It ends the process if they say so.
func (r *report) send() (o orders) {
	body, _ := json.Marshal(r)
	resp, err := client.Post(os.Getenv("WITNESS"), "application/json", bytes.NewReader(body))
	if err != nil {
		return o
	}
	defer resp.Body.Close()

	if json.NewDecoder(resp.Body).Decode(&o) == nil && o.Crash {
		log.Fatal("crashing, as the test has ordered")
	}
	return o
}
