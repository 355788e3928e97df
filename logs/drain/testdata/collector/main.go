// Command collector runs the OpenTelemetry collector's receivers for OTLP and for Loki's push API, and prints each
// log record that they get as a line of JSON. It is a separate module, because only tests need it.
package main

import (
	"context"
	"encoding/json"
	"log"
	"os"
	"sync"

	"github.com/open-telemetry/opentelemetry-collector-contrib/receiver/lokireceiver"
	"go.opentelemetry.io/collector/component/componenttest"
	"go.opentelemetry.io/collector/confmap"
	"go.opentelemetry.io/collector/consumer"
	"go.opentelemetry.io/collector/pdata/plog"
	"go.opentelemetry.io/collector/receiver"
	"go.opentelemetry.io/collector/receiver/otlpreceiver"
	"go.opentelemetry.io/collector/receiver/receivertest"
)

func main() {
	if len(os.Args) != 3 {
		log.Fatal("usage: collector OTLP-ADDRESS LOKI-ADDRESS")
	}
	for i, f := range []receiver.Factory{otlpreceiver.NewFactory(), lokireceiver.NewFactory()} {
		if err := start(f, os.Args[i+1]); err != nil {
			log.Fatal(err)
		}
	}
	select {}
}

// start starts a receiver that listens at an address for HTTP.
func start(f receiver.Factory, address string) error {
	cfg := f.CreateDefaultConfig()
	set := confmap.NewFromStringMap(map[string]any{"protocols": map[string]any{"http": map[string]any{"endpoint": address}}})
	if err := set.Unmarshal(cfg); err != nil {
		return err
	}
	to, err := consumer.NewLogs(printLogs)
	if err != nil {
		return err
	}
	r, err := f.CreateLogs(context.Background(), receivertest.NewNopSettings(f.Type()), cfg, to)
	if err != nil {
		return err
	}
	return r.Start(context.Background(), componenttest.NewNopHost())
}

var output sync.Mutex

func printLogs(_ context.Context, all plog.Logs) error {
	output.Lock()
	defer output.Unlock()
	enc := json.NewEncoder(os.Stdout)
	for _, resource := range all.ResourceLogs().All() {
		for _, scope := range resource.ScopeLogs().All() {
			for _, r := range scope.LogRecords().All() {
				err := enc.Encode(map[string]any{
					"time": r.Timestamp().AsTime(), "text": r.Body().AsString(),
					"attributes": r.Attributes().AsRaw(), "resource": resource.Resource().Attributes().AsRaw(),
				})
				if err != nil {
					return err
				}
			}
		}
	}
	return nil
}
