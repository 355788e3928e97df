# A proxy at 80 and 443 gets any host, ACME challenges and any protocol, with the client's address.
# marks: alone
cat >compose.yaml <<'END'
services:
  proxy:
    image: "${IMAGE}"
    command: [sh, -c, "mkdir -p /tmp/www/.well-known/acme-challenge; echo token >/tmp/www/.well-known/acme-challenge/x; nc -ll -p 443 -e sh -c 'echo hello; head -c 3 | od -An -tx1' & exec serve 80 welcome"]
    ports: ["80:80", "443:443", "443:443/udp"]
END
compose up -d
eventually is welcome get 80
is welcome outside curl -fsS -H 'Host: shop.example.org' "http://$HOST"
is token outside curl -fsS -H 'Host: shop.example.org' "http://$HOST/.well-known/acme-challenge/x"
eventually has "[^0-9]$CLIENT[]:]" compose logs proxy
eventually is 'hello 16 03 01' outside bash -c "exec 3<>/dev/tcp/$HOST/443; read -r -t 20 greeting <&3; printf '\x16\x03\x01' >&3; echo \$greeting \$(cat <&3)"
exits 1 compose -p "$PROJECT-b" up -d
