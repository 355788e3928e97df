package router_test

import (
	"context"
	"net"
	"net/netip"
	"testing"
	"time"

	"lattice/router"
	"lattice/router/http1"
	"lattice/router/httpproxy"
	"lattice/test/tier"
)

// A dataPath is one of the ways in which the router forwards requests, see the
// package comment.
type dataPath int

const (
	viaEventLoop dataPath = iota // HTTP/1
	viaNetHTTP                   // HTTP/2 and what goes to it
)

// testedPath is the data path of routers in tests. Tests that change it, or that TestNetHTTP
// runs again, must not be parallel. Parallel tests start when all others have ended, and get the event loop.
var testedPath dataPath

func serveVia(ctx context.Context, w dataPath, r *router.Router, ln net.Listener, drain time.Duration) error {
	if w == viaNetHTTP {
		return serveNetHTTP(ctx, r, ln, drain)
	}
	return http1.Serve(ctx, ln, httpproxy.New(r), drain)
}

// serveNetHTTP is like http1.Serve but uses net/http for all connections.
func serveNetHTTP(ctx context.Context, r *router.Router, ln net.Listener, drain time.Duration) error {
	base, cut := context.WithCancel(context.WithoutCancel(ctx))
	defer cut()

	s := httpproxy.NewServer(httpproxy.New(r), base)
	accepted := make(chan struct{})
	go func() {
		defer close(accepted)
		for {
			conn, err := ln.Accept()
			if err != nil {
				return
			}
			s.ServeConn(conn, conn, r.Conns.Admit(netip.Addr{}))
		}
	}()

	tick := time.NewTicker(500 * time.Millisecond)
	defer tick.Stop()

	for ctx.Err() == nil {
		select {
		case <-tick.C:
			s.CloseUnresponsive()
		case <-ctx.Done():
		}
	}
	ln.Close()
	<-accepted
	limit, done := context.WithTimeout(base, drain)
	defer done()

	err := s.Shutdown(limit)
	cut()
	s.Close()
	return err
}

// TestNetHTTP repeats tests with net/http. It must behave the same, except that our own
// parser is stricter.
func TestNetHTTP(t *testing.T) {
	tier.Integration(t)
	testedPath = viaNetHTTP
	defer func() { testedPath = viaEventLoop }()
	for name, test := range dataPathTests() {
		t.Run(name, test)
	}
}

func dataPathTests() map[string]func(*testing.T) {
	return map[string]func(*testing.T){
		"Conversations":                TestRandomConversations,
		"HeadersToTheApp":              TestHeadersToTheApp,
		"RequestLineIsPassedOnAsItIs":  TestRequestLineIsForwardedUnchanged,
		"AnswersArePassedOnAsTheyAre":  TestResponsesAreForwardedUnchanged,
		"Upgrade":                      TestUpgrade,
		"StreamsAreNotHeldBack":        TestStreamsAreNotBuffered,
		"CancelReachesTheApp":          TestCancelReachesTheApp,
		"BrokenAnswerBreaks":           TestAbortedResponseIsAbortedForTheClient,
		"LargeBodiesAreStreamed":       TestLargeBodiesAreStreamed,
		"BothDirectionsAtOnce":         TestBothDirectionsAtOnce,
		"EarlyAnswer":                  TestResponseBeforeEndOfUpload,
		"EarlyReset":                   TestResponseBeforeResetOfUpload,
		"CutDuringUpload":              TestResetCutsResponseDuringUpload,
		"EarlyError":                   TestErrorBeforeEndOfUpload,
		"Trailers":                     TestTrailers,
		"EarlyHints":                   TestEarlyHints,
		"RoundRobin":                   TestRoundRobinIsEvenAcrossTableSwaps,
		"Refusals":                     TestErrorResponses,
		"DeadInstanceIsPassedOver":     TestDeadInstanceIsEjected,
		"AllOutGetAnotherChance":       TestEjectedInstancesAreTriedWhenNoneIsLeft,
		"InstanceThatAppears":          TestRetryUsesInstanceAddedMeanwhile,
		"DialTimeoutIs504":             TestConnectTimeoutIs504,
		"KilledInMidRun":               TestInstanceKilledUnderLoad,
		"OnlyWhatIsSafeIsSentAgain":    TestOnlySafeRequestsAreRetried,
		"ClosingConnections":           TestNoRequestIsLostToAClosingConnection,
		"KindsOfOpenRequests":          TestKindsOfOpenRequests,
		"RequestsWaitForAnInstance":    TestRequestsWaitForAnInstance,
		"BodyReachesTheSecondInstance": TestRetryKeepsTheBody,
		"ConnectionsAreNotInherited":   TestNewInstanceGetsNewConnections,
		"SwapUnderLoad":                TestSwapUnderLoad,
		"EveryRequestIsTold":           TestEveryRequestIsLogged,
		"ServeLetsRequestsEnd":         TestServeDrainsRequests,
	}
}
