package message

// HeaderID identifies the header fields that a proxy handles specially.
type HeaderID uint8

// All header fields without their own ID are Other.
const (
	Other HeaderID = iota
	Connection
	ContentLength
	ContentType
	Date
	Expect
	Forwarded
	Host
	HTTP2Settings
	IdempotencyKey // or X-Idempotency-Key
	KeepAlive
	ProxyAuthenticate
	ProxyAuthorization
	ProxyConnection
	TE
	Trailer
	TransferEncoding
	Upgrade
	AppInstance // X-Cf-App-Instance
	Instance    // X-Cf-ApplicationId, -InstanceId, -InstanceIndex
	ForwardedFor
	ForwardedHost
	ForwardedProto
	RequestID
	RequestStart
	Referer
	UserAgent
)

// headerID returns the ID of a field name. A name is compared only with known
// names of the same length, and usually there are none.
func headerID(name []byte) HeaderID {
	if len(name) >= len(knownHeaders) {
		return Other
	}
	for _, k := range knownHeaders[len(name)] {
		if EqualFold(name, k.name) {
			return k.id
		}
	}
	return Other
}

type knownHeader struct {
	name string // lower case
	id   HeaderID
}

// knownHeaders is indexed by the length of the name. It is never modified.
var knownHeaders = [20][]knownHeader{
	2:  {{"te", TE}},
	4:  {{"host", Host}, {"date", Date}},
	6:  {{"expect", Expect}},
	7:  {{"upgrade", Upgrade}, {"trailer", Trailer}, {"referer", Referer}},
	9:  {{"forwarded", Forwarded}},
	10: {{"user-agent", UserAgent}, {"connection", Connection}, {"keep-alive", KeepAlive}},
	12: {{"x-request-id", RequestID}, {"content-type", ContentType}},
	14: {{"content-length", ContentLength}, {"http2-settings", HTTP2Settings}},
	15: {
		{"x-forwarded-for", ForwardedFor}, {"x-request-start", RequestStart}, {"x-cf-instanceid", Instance}, {"idempotency-key", IdempotencyKey},
	},
	16: {{"x-forwarded-host", ForwardedHost}, {"proxy-connection", ProxyConnection}},
	17: {{"x-forwarded-proto", ForwardedProto}, {"transfer-encoding", TransferEncoding},
		{"x-cf-app-instance", AppInstance}, {"x-idempotency-key", IdempotencyKey}},
	18: {{"x-cf-applicationid", Instance}, {"x-cf-instanceindex", Instance}, {"proxy-authenticate", ProxyAuthenticate}},
	19: {{"proxy-authorization", ProxyAuthorization}},
}
