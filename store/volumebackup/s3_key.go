package volumebackup

import (
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
)

// An S3Key is an access key that the cluster stores itself, so that no brain needs a file with it.
type S3Key struct {
	ID     string `json:"id" secret:"value"`
	Secret string `json:"secret" secret:"value"`
}

const s3KeyKind = "backup-s3-keys"

// s3KeyRow returns the name of the row with the key for a location. A brain's options can change the location, and the key must not
// follow it to another server.
func s3KeyRow(cfg Config) string {
	return fmt.Sprintf("%x", sha256.Sum256([]byte(cfg.S3Endpoint+"\n"+cfg.Location)))
}

// saveLocation calls m.Save, and stores the key of m.To in place of any other. The key is stored first, so that whichever location is
// in force after a crash has its key.
func (s *Store) saveLocation(m Relocation) error {
	obsolete := s.s3Keys.All()
	if m.To.S3Key != (S3Key{}) {
		if err := s.s3Keys.Put(s3KeyRow(m.To), m.To.S3Key); err != nil {
			return fmt.Errorf("store the access key: %w", err)
		}
		delete(obsolete, s3KeyRow(m.To))
	}
	if err := m.Save(); err != nil {
		return err
	}

	if len(obsolete) == 0 {
		return nil
	}
	if err := s.s3Keys.Delete(slices.Collect(maps.Keys(obsolete))...); err != nil { // the location has changed anyway
		s.cfg.Log.Warn("can't delete the access key of the former location", "err", err)
	}
	return nil
}
