// Package router holds the parts that the proxies for HTTP and TCP in front of the apps share: the route table, the
// load balancer, the options of routes and the statistics.
//
// # Where to begin reading
//
//   - How a request is handled: startRequest in http1/client_conn.go.
//   - Which route a request matches: Table.Lookup in table.go.
//   - Whose access rules a request has to pass, however the path is spelled: path_guards.go.
//   - Which instance a request gets: Assignment.Pick in balancer.go, for HTTP and TCP; the policies (round robin, least
//     connections, hash) are in balancing_policies.go.
//   - When a request is sent to another instance: Request.RetryAfter in request.go.
//   - When an instance is ejected (outlier detection), and for how long: ejection.go.
//   - How the route table is built when apps change: table_builder.go. How the table is put into service: Router.Swap
//     in table_swap.go.
//   - How the options of a route work: route_policy.go, and from there access control, rate limits, basic auth, header
//     rules, sticky sessions and timeouts.
//
// # The proxies
//
//   - Package http1 accepts the connections and serves HTTP/1 on event loops.
//   - Package httpproxy serves HTTP/2, and the little that http1 can't, with net/http.
//   - Package l4proxy serves TCP and UDP routes.
//   - Package connlimit bounds the connections of all three.
//
// The router doesn't check the health of instances. Instances come from the route tables, and failed connections reveal
// dead instances. Everything exported is safe for concurrent use unless documented otherwise.
package router
