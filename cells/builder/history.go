package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/moby/buildkit/exporter"
	"github.com/moby/buildkit/exporter/containerimage/exptypes"
	ocispecs "github.com/opencontainers/image-spec/specs-go/v1"
)

// A stableExporter gives an unchanged build the same digest, even if its base image has no dates in its history.
//
// BuildKit dates such layers by when they entered its cache. A layer that no step has unpacked is dropped from the cache
// when BuildKit starts, which here is at every build.
type stableExporter struct{ exporter.ExporterInstance }

// Export implements exporter.ExporterInstance.
func (e stableExporter) Export(
	ctx context.Context, src *exporter.Source, info exporter.ExportBuildInfo,
) (map[string]string, exporter.FinalizeFunc, exporter.DescriptorReference, error) {
	if base := src.Metadata[exptypes.ExporterImageBaseConfigKey]; len(base) > 0 {
		config, err := withBaseDates(src.Metadata[exptypes.ExporterImageConfigKey], base)
		if err != nil {
			return nil, nil, nil, fmt.Errorf("read the history of the image: %w", err)
		}
		src = src.Clone()
		src.AddMeta(exptypes.ExporterImageConfigKey, config)
	}
	return e.ExporterInstance.Export(ctx, src, info)
}

// withBaseDates returns an image's configuration with a dated history entry for each layer of its base. Unknown dates are in 1970.
func withBaseDates(config, baseConfig []byte) ([]byte, error) {
	var image, base ocispecs.Image
	var fields map[string]json.RawMessage // Docker's images have more than ocispecs knows
	err := errors.Join(json.Unmarshal(config, &image), json.Unmarshal(config, &fields), json.Unmarshal(baseConfig, &base))
	if err != nil || len(image.History) < len(base.History) {
		return config, err
	}

	unknown := time.Unix(0, 0).UTC()
	missing := len(base.RootFS.DiffIDs)
	for i, entry := range base.History {
		if entry.EmptyLayer {
			continue
		}
		missing--
		if entry.Created == nil {
			image.History[i].Created = &unknown
		}
	}
	for range missing {
		image.History = slices.Insert(image.History, len(base.History), ocispecs.History{Created: &unknown})
	}

	if fields["history"], err = json.Marshal(image.History); err != nil {
		return nil, err
	}
	return json.Marshal(fields)
}
