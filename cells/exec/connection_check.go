package exec

import (
	"context"
	"encoding/json"
	"errors"
	"net/netip"

	"lattice/app"
	"lattice/app/sessions"
)

// A ConnectionChecker sets up stand-ins for containers, and calls use with a function that tests connections from the
// stand-ins, including connections to the cells with the given subnets.
type ConnectionChecker interface {
	CheckConnections(ctx context.Context, use func(try func(map[string]netip.Prefix) app.ConnectionCheck) error) error
}

// checkConnections serves an sessions.KindCheckConnections.
func (s *Server) checkConnections(ctx context.Context, link sessions.Conn) error {
	checker, ok := s.cfg.Network.(ConnectionChecker)
	if !ok {
		return errors.New("its containers have no network of their own")
	}

	return checker.CheckConnections(ctx, func(try func(map[string]netip.Prefix) app.ConnectionCheck) error {
		if err := sessions.SendControl(link, sessions.Control{Opened: &sessions.Opened{}}); err != nil {
			return err
		}

		var others map[string]netip.Prefix
		if err := json.NewDecoder(sessions.ReadStream(link, sessions.ChanStdin)).Decode(&others); err != nil {
			return err
		}

		result, err := json.Marshal(try(others))
		if err != nil {
			return err
		}
		if err := link.Send(sessions.ChanStdout, result); err != nil {
			return err
		}
		_ = waitUntilBroken(link) // other cells may still be trying
		return nil
	})
}
