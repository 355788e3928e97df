// Standin stands in for the images that people name in their Compose files. It has a few
// small servers with the habits of the real ones: their variables, users, directories and ports.
//
// Arguments may contain variables, such as $DB_HOST.
package main

import (
	"flag"
	"fmt"
	"os"
	"os/signal"
	"strings"
	"syscall"
)

var commands = map[string]func(*flag.FlagSet) func() error{
	"database": databaseCommand,
	"query":    queryCommand,
	"worker":   workerCommand,
	"web":      webCommand,
	"proxy":    proxyCommand,
	"monitor":  monitorCommand,
	"echo":     echoCommand,
	"dns":      dnsCommand,
}

func main() {
	// As process 1, a program ends at a signal only if it says so.
	stop := make(chan os.Signal, 1)
	signal.Notify(stop, syscall.SIGTERM, syscall.SIGINT)
	go func() { <-stop; os.Exit(0) }()
	if err := run(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "standin:", err)
		os.Exit(1)
	}
}

func run(args []string) error {
	if len(args) == 0 || commands[args[0]] == nil {
		return fmt.Errorf("no such command: %s", strings.Join(args, " "))
	}

	flags := flag.NewFlagSet(args[0], flag.ExitOnError)
	do := commands[args[0]](flags)
	for i := range args {
		args[i] = os.ExpandEnv(args[i])
	}

	if err := flags.Parse(args[1:]); err != nil {
		return err
	}
	return do()
}

// setting returns a variable, or the content of the file that NAME_FILE names, as the official
// images do.
func setting(name string) (string, error) {
	if file := os.Getenv(name + "_FILE"); file != "" {
		b, err := os.ReadFile(file)
		return strings.TrimSpace(string(b)), err
	}
	return os.Getenv(name), nil
}
