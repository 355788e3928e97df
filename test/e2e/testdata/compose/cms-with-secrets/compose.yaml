version: "3.8"
services:
  db:
    image: mariadb:11
    environment:
      MARIADB_ROOT_PASSWORD_FILE: /run/secrets/db_root
    secrets: [db_root]
    volumes:
      - db:/var/lib/mysql
  wordpress:
    image: wordpress:6
    depends_on: [db]
    ports: ["80"]
    environment:
      WORDPRESS_DB_HOST: db:3306
      WORDPRESS_DB_PASSWORD_FILE: /run/secrets/wp_password
    secrets:
      - source: db_root
        target: wp_password
        mode: 0440
secrets:
  db_root:
    file: ./secrets/db_root.txt
volumes:
  db: {}
