// Command drivers prints the word in the table words at $DATABASE_URL, with the driver that its argument names. It is a separate module,
// because only tests need these drivers.
package main

import (
	"database/sql"
	"fmt"
	"log"
	"os"

	_ "github.com/jackc/pgx/v5/stdlib"
	_ "github.com/lib/pq"
)

func main() {
	db, err := sql.Open(os.Args[1], os.Getenv("DATABASE_URL"))
	if err != nil {
		log.Fatal(err)
	}

	var word string
	if err := db.QueryRow("SELECT word FROM words").Scan(&word); err != nil {
		log.Fatal(err)
	}
	fmt.Println(word)
}
