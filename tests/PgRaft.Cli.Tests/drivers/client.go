// A client for Client.cs, with pgx.
package main

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"os"
	"strings"

	"github.com/jackc/pgx/v4"
)

func run(line string) (answer string, err error) {
	order, url, _ := strings.Cut(line, " ")
	ctx := context.Background()
	db, err := pgx.Connect(ctx, url)
	if err != nil {
		return "", err
	}
	defer db.Close(ctx)
	if order == "node" {
		err = db.QueryRow(ctx, "SELECT current_setting('pgraft.node_id')").Scan(&answer)
		return answer, err
	}
	var rows bytes.Buffer
	for n := 0; n < 20000; n++ {
		fmt.Fprintf(&rows, "%d\t%s\n", n, strings.Repeat("x", 1000))
	}
	_, err = db.PgConn().CopyFrom(ctx, &rows, "COPY loaded FROM STDIN")
	return "copied", err
}

func main() {
	for orders := bufio.NewScanner(os.Stdin); orders.Scan(); {
		if answer, err := run(orders.Text()); err != nil {
			fmt.Printf("error: %q\n", err.Error())
		} else {
			fmt.Println(answer)
		}
	}
}
