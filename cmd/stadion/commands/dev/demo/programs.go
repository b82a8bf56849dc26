package demo

import (
	"context"
	"crypto/subtle"
	_ "embed"
	"errors"
	"fmt"
	"html/template"
	"io"
	"io/fs"
	"net"
	"net/http"
	"os"
	"os/signal"
	"strconv"
	"sync"
	"syscall"
	"time"

	"stadion/core/atomicfile"
)

// Command is the hidden subcommand that runs Main.
const Command = "demo-shop"

const (
	requestTimeout = 5 * time.Second
	databaseWait   = 20 * time.Second // how long the report retries its request
	ordersFile     = "data/orders"    // in the database's volume
)

//go:embed page.html
var pageHTML string

// Main runs one of the shop's programs and returns its exit code. The arguments are the gateway's address and the name of
// the program.
func Main(args []string) int {
	programs := map[string]func(gateway string) error{"web": runWeb, "db": runDatabase, "report": runReport}
	if len(args) != 2 || programs[args[1]] == nil {
		fmt.Fprintf(os.Stderr, "usage: stadion %s GATEWAY web|db|report\n", Command)
		return 2
	}

	if err := programs[args[1]](args[0]); err != nil {
		fmt.Fprintln(os.Stderr, "fatal:", err)
		return 1
	}
	return 0
}

// runWeb serves the shop's page.
func runWeb(gateway string) error {
	price, err := strconv.ParseFloat(os.Getenv("PRICE"), 64)
	if err != nil {
		return fmt.Errorf("PRICE must be a number, but it is %q", os.Getenv("PRICE"))
	}
	page := template.Must(template.New("page").Parse(pageHTML))

	mux := http.NewServeMux()
	mux.HandleFunc("GET /{$}", func(w http.ResponseWriter, r *http.Request) {
		orders, _ := call(r.Context(), gateway, http.MethodGet, dbHost, "/orders") // The page reports a missing result.
		_ = page.Execute(w, map[string]any{"Price": price, "Orders": orders, "Address": taskAddress()})
	})
	mux.HandleFunc("POST /{$}", func(w http.ResponseWriter, r *http.Request) {
		order, err := call(r.Context(), gateway, http.MethodPost, dbHost, "/orders")
		if err != nil {
			fmt.Println("Cannot save an order:", err)
			http.Error(w, "The database is unavailable.", http.StatusServiceUnavailable)
			return
		}
		fmt.Printf("Sold ticket %s for $%g\n", order, price)
		http.Redirect(w, r, "/", http.StatusSeeOther)
	})
	return serve(mux)
}

// runDatabase counts the orders in a file. Its clients need the password.
func runDatabase(string) error {
	saved, err := os.ReadFile(ordersFile)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	orders, _ := strconv.Atoi(string(saved)) // A new volume has no orders.
	fmt.Printf("Found %d orders in the volume\n", orders)

	var mu sync.Mutex
	mux := http.NewServeMux()
	// The web UI links to this page.
	mux.HandleFunc("GET /{$}", func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprintln(w, "This is the shop's database. It serves /orders to clients that have the password.")
	})
	mux.HandleFunc("/orders", func(w http.ResponseWriter, r *http.Request) {
		_, password, _ := r.BasicAuth()
		if subtle.ConstantTimeCompare([]byte(password), []byte(os.Getenv("DB_PASSWORD"))) != 1 {
			http.Error(w, "The password is wrong.", http.StatusUnauthorized)
			return
		}

		mu.Lock()
		defer mu.Unlock()
		if r.Method == http.MethodPost {
			if err := saveOrders(orders + 1); err != nil {
				http.Error(w, err.Error(), http.StatusInternalServerError)
				return
			}
			orders++
		}
		fmt.Fprint(w, orders)
	})
	return serve(mux)
}

func saveOrders(orders int) error {
	return atomicfile.Replace(ordersFile, func(out *os.File) error {
		_, err := fmt.Fprint(out, orders)
		return err
	})
}

// runReport prints the number of orders.
func runReport(gateway string) error {
	// When the demo is started again, a missed run begins at once, while the database is still starting.
	for deadline := time.Now().Add(databaseWait); ; time.Sleep(time.Second) {
		orders, err := call(context.Background(), gateway, http.MethodGet, dbHost, "/orders")
		if err == nil {
			fmt.Println("Tickets sold:", orders)
			return nil
		}
		if time.Now().After(deadline) {
			return err
		}
	}
}

func taskAddress() string { return net.JoinHostPort(os.Getenv("LIBPROCESS_IP"), os.Getenv("PORT0")) }

// serve adds a health check to mux and serves it on the task's port. After SIGTERM, it finishes the running requests.
func serve(mux *http.ServeMux) error {
	mux.HandleFunc("GET /health", func(http.ResponseWriter, *http.Request) {})
	server := &http.Server{Addr: taskAddress(), Handler: mux, ReadTimeout: requestTimeout}

	terminated, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	failed := make(chan error, 1)
	go func() { failed <- server.ListenAndServe() }()
	fmt.Println("Listening on", server.Addr)

	select {
	case err := <-failed:
		return err
	case <-terminated.Done():
		return server.Shutdown(context.Background())
	}
}

// transport ignores the proxy of the environment, because the gateway is on this machine.
var transport = &http.Transport{IdleConnTimeout: requestTimeout}

// call sends a request for a host to the gateway, and returns the body of a successful response.
func call(ctx context.Context, gateway, method, host, path string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, method, "http://"+gateway+path, nil)
	if err != nil {
		return "", err
	}
	request.Host = host
	request.SetBasicAuth("shop", os.Getenv("DB_PASSWORD"))

	response, err := transport.RoundTrip(request)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	if response.StatusCode >= http.StatusBadRequest {
		return "", fmt.Errorf("%s responded with %s", host, response.Status)
	}

	body, err := io.ReadAll(response.Body)
	return string(body), err
}
