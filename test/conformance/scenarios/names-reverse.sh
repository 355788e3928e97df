# A server can look up its client's name, and that name has the client's address.
# marks: two-cells
cat >compose.yaml <<'END'
services:
  db: {image: "${IMAGE}", command: serve 80}
  web: {image: "${IMAGE}", depends_on: [db]}
END
compose up -d
eventually inside web 'wget -qO- db'
address=$(inside web 'hostname -i')
eventually has " $address:[0-9]+: response" compose logs db
eventually has "name = $PROJECT-web-1.${PROJECT}_default\$" inside db "nslookup $address"
is "$address" resolve db "$PROJECT-web-1.${PROJECT}_default"
