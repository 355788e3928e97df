#!/bin/sh
# Stores as much as a release can, with that release's own ltc. Package releases checks it after an upgrade.
#
# RELEASE is 0 for the first release, 1 for 0.1.0, and so on. BRAIN is this machine's address, and SERVICES that of one with a registry that
# needs a password, and with a receiver for logs and alerts. The current directory has box.tar, and gets what the users keep.
set -eux

since() { [ "$RELEASE" -ge "$1" ]; }

# These commands differ between releases. All others still had their first spelling in 0.4.0.
deploy='compose -f shop/compose.yaml up -d'
back_up='backup --passphrase-file passphrase'
add_receiver='alert receiver add'
add_database='database create'
case $RELEASE in
0) deploy='apply -f shop/compose.yaml' back_up=backup ;; # it had no encrypted backups, and the others have no plain ones
2) add_receiver='alert add' ;;
3) add_database='service create' ;;
esac

# run runs one of those commands.
run() {
	words=$1
	shift
	# shellcheck disable=SC2086
	ltc $words "$@"
}

images() {
	ltc push box.tar box:latest
	ltc push box.tar unused:v1
	echo registry-password | ltc registry login "$SERVICES:5000" --plain-http --username puller --password-stdin
}

users() {
	echo ann-has-a-password | ltc user add ann --role viewer --password-stdin >ann-token
	echo bob-has-a-password | ltc user add bob --role admin --password-stdin >bob-token
	ltc token create --ttl 24h --uses 3 >join-token
	ssh-keygen -q -t ed25519 -N '' -C laptop -f ssh-key
	ltc ssh-key add ssh-key.pub
	since 1 || return 0

	ltc user add eve --role editor --project shop >eve-token
	since 3 || return 0

	ltc token add ci --project shop --ttl 90d >ci-token
}

apps() {
	ltc create web cluster/box -i 2 -e COLOUR=red -R web -R www.example.com
	ltc update web -e COLOUR=green
	ltc create locked cluster/box --route-option "basic-auth=ann:$ROUTE_HASH"
	ltc create idle cluster/box -e COLOUR=grey
	ltc stop idle
	ltc create notes cluster/box -v data:/data
	ltc exec notes -- box write /data/note 'in the backup'

	ltc run cluster/box --name greet --ttl 24h -- box say 'hello from the task'
	ltc schedule yearly '30 3 1 1 *' cluster/box --time-zone Europe/Berlin -e COLOUR=white -- box say 'hello from the schedule'
	since 1 || return 0

	printf swordfish | ltc secret set api-key
	printf 'size = 7' >settings.conf
	echo '{"uri": "smtp://mail.example.com", "password": "mail-password"}' >mail.json
	ltc service create mail --credentials mail.json
	ltc create vault cluster/box --secret api-key --config-file settings.conf:/etc/settings.conf
	ltc service bind vault mail
	ltc domain add example.org || ltc domain internal add example.org
	ltc log-drain add central "http://$SERVICES:8000/logs" --app web --header 'X-Key: drain-key'
}

# The port has an address that no machine of test/clustertest has, because a real socket would stop the virtual clock there.
compose_file() {
	cat <<-END
		name: shop
		services:
		  front:
		    image: cluster/box
		    ports: ["$BRAIN:8081:8080"]
		    environment: {COLOUR: $1}
		    depends_on: [stock]
		    restart: always
		  stock:
		    image: cluster/box
		    expose: ["8080"]
		    volumes: ["items:/data"]
		volumes: {items: {}}
	END
}

project() {
	mkdir shop
	for colour in yellow blue; do
		compose_file $colour >shop/compose.yaml
		run "$deploy"
	done

	stock=stock.shop
	since 1 || stock=stock
	ltc exec $stock -- box write /data/items 'three hats'
	since 1 || return 0

	ltc projects allow shop ports
	ltc projects egress shop public:443
	since 2 || return 0

	ltc projects quota shop --instances 20 --volumes 5
	run "$add_receiver" "http://$SERVICES:8000/alerts" --name team
	ltc alert silence idle --for 24h --reason 'on purpose'
	since 3 || return 0

	ltc env set --project shop GREETING=hello
	ltc fork add shop staging --ttl never
	run "$add_database" cache redis --image "$SERVICES:5000/redis:7"
	ltc exec cache -- redis-cli set colour purple
}

volumes() {
	since 1 || return 0

	if since 2; then
		ltc volumes backups passphrase --passphrase-file passphrase
		ltc create album cluster/box -v data:/data
		ltc volumes set album --snapshots on --size 256M
		until ltc exec album -- box write /data/photo 'in the snapshot'; do sleep 1; done
		ltc volumes snapshot album
		ltc exec album -- box write /data/photo 'after the snapshot'
	fi

	ltc volumes backup notes
	ltc volumes backup notes --every '30 3 1 1 *' --keep 4
	since 2 || return 0

	ltc volumes backup --cluster
}

echo 'correct horse battery staple' >passphrase
images
apps
project
users
volumes
ltc exec notes -- box write /data/note 'after the backup'

curl -fsS -H 'Host: www.example.com' "http://$BRAIN/say/printed-before-the-upgrade"
until ltc logs web --no-follow -n -1 | grep -v GET | grep printed-before-the-upgrade; do sleep 1; done

run "$back_up" brain.backup
