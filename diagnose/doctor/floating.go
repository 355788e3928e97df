package doctor

import (
	"fmt"
	"strings"

	"lattice/app"
)

// FloatingAddress reports which router holds a floating address, and whether the address would survive the loss of that
// router. routers is the number of living routers, with or without the address.
func FloatingAddress(a app.FloatingAddress, routers int) app.Finding {
	f := app.Finding{Check: "floating address " + a.Address.String(), State: app.FindingWarning}
	holders := strings.Join(a.Holders, " and ")
	unable := strings.Join(a.Unable, ", ")
	switch {
	case len(a.Holders) == 0:
		f.State = app.FindingBroken
		f.Message = "no router holds it"
		f.Fix = "it must be in the routers' subnet, and no other machine may have it; `ltc debug-logs` says what's in the way"
	case len(a.Holders) > 1:
		f.Message = holders + " hold it"
		f.Fix = "wait a few seconds: it's being handed over, or a partition has just ended"
	case len(a.Unable) > 0:
		f.Message = fmt.Sprintf("%s holds it, but %s can't take it over", holders, unable)
		f.Fix = "unless that router is just starting, check that it's connected to the address's subnet; `ltc debug-logs` says more"
	case len(a.Standbys) == 0 && routers > 1:
		f.Message = holders + " holds it, and no other router would take it over"
		f.Fix = fmt.Sprintf("start the other routers with --floating-address %s, too", a.Address)
	case len(a.Standbys) == 0:
		f.Message = holders + " holds it, and there is no other router to take it over"
		f.Fix = fmt.Sprintf("bring back a router that is down, or start a cell with --router --floating-address %s", a.Address)
	default:
		f.State = app.FindingOK
		f.Message = fmt.Sprintf("%s holds it; %s can take it over", holders, strings.Join(a.Standbys, ", "))
	}

	return f
}
