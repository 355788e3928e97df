package main

import (
	"context"
	"flag"
	"fmt"
	"io"
	"os"
	"strings"
	"time"
)

// runTask runs hello as a task: it prints a text, optionally writes a file, and returns the
// exit code.
func runTask(ctx context.Context, args []string, out io.Writer) int {
	fl := flag.NewFlagSet("hello task", flag.ContinueOnError)
	fl.SetOutput(out)
	say := fl.String("say", "hello", "text to print")
	times := fl.Int("times", 1, "number of times")
	every := fl.Duration("every", time.Second, "pause in between")
	exit := fl.Int("exit", 0, "exit code")
	write := fl.String("write", "", "write the text to this file at the end")
	size := fl.Int("size", 0, "size of that file in bytes; 0 for the text itself")
	if err := fl.Parse(args); err != nil {
		return 2
	}

	for i := range *times {
		if i > 0 {
			select {
			case <-time.After(*every):
			case <-ctx.Done():
				fmt.Fprintln(out, "hello-task: stopped")
				return 1
			}
		}
		fmt.Fprintf(out, "hello-task: %s (%d of %d)\n", *say, i+1, *times)
	}

	if *write != "" {
		text := *say
		if *size > 0 {
			text = strings.Repeat("x", *size)
		}
		if err := os.WriteFile(*write, []byte(text), 0o600); err != nil {
			fmt.Fprintln(out, "hello-task:", err)
			return 1
		}
	}

	return *exit
}
