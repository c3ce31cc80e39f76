package main

import (
	"errors"
	"fmt"
	"io"
	"log"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// store serves one place that holds IDs. POST /NAME/ID adds an ID. GET /NAME returns a line
// that changes when the store's process restarts, and then all IDs.
func store(name string, add func(id int) error, list func() (string, error)) {
	http.HandleFunc("POST /"+name+"/{id}", func(w http.ResponseWriter, r *http.Request) {
		id, err := strconv.Atoi(r.PathValue("id"))
		if err == nil {
			err = add(id)
		}
		respond(w, "", err)
	})
	http.HandleFunc("GET /"+name, func(w http.ResponseWriter, _ *http.Request) {
		text, err := list()
		respond(w, text, err)
	})
}

func respond(w http.ResponseWriter, text string, err error) {
	if err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
	} else if _, err := io.WriteString(w, text); err != nil {
		log.Print(err)
	}
}

func serveStores(db, cache *pool) {
	store("db", func(id int) error {
		// An update also makes a repeated request wait for the standby.
		_, err := db.do(fmt.Sprintf("INSERT INTO sales VALUES (%d, 'load') ON CONFLICT (id) DO UPDATE SET what = 'again'", id))
		return err
	}, func() (string, error) {
		return db.do("SELECT pg_postmaster_start_time(); SELECT id FROM sales")
	})
	store("cache", func(id int) error {
		_, err := cache.do(fmt.Sprintf("SET %d load\r\n", id))
		return err
	}, func() (string, error) {
		info, err := cache.do("INFO server\r\n")
		if err != nil {
			return "", err
		}
		keys, err := cache.do("KEYS *\r\n")
		return regexp.MustCompile(`run_id:\w+`).FindString(info) + "\n" + keys, err
	})
}

// serveUploads stores a file for each ID. It lists only the files whose content is right.
func serveUploads(dir string) {
	started := time.Now()
	content := func(name string) string { return strings.Repeat(name+" ", 100) }
	store("uploads", func(id int) error {
		name := strconv.Itoa(id)
		f, err := os.CreateTemp(dir, "partial-")
		if err != nil {
			return err
		}
		_, err = f.WriteString(content(name))
		if err := errors.Join(err, f.Close()); err != nil {
			return err
		}
		return os.Rename(f.Name(), filepath.Join(dir, name))
	}, func() (string, error) {
		names, err := filepath.Glob(filepath.Join(dir, "[0-9]*"))
		lines := []string{started.String()}
		for _, path := range names {
			text, err := os.ReadFile(path)
			if err != nil {
				return "", err
			}
			if name := filepath.Base(path); string(text) == content(name) {
				lines = append(lines, name)
			}
		}
		return strings.Join(lines, "\n"), err
	})
}

// migrate waits for the database and changes its schema. It fails if MIGRATION is "broken".
func migrate(db *pool) {
	const schema = `CREATE TABLE IF NOT EXISTS sales (id bigint PRIMARY KEY, what text);
		ALTER TABLE sales ADD COLUMN IF NOT EXISTS since_%s int`
	for end := time.Now().Add(5 * time.Minute); ; time.Sleep(500 * time.Millisecond) {
		_, err := db.do(fmt.Sprintf(schema, os.Getenv("VERSION")))
		if err == nil {
			break
		}
		if log.Print(err); time.Now().After(end) {
			os.Exit(1)
		}
	}
	if os.Getenv("MIGRATION") == "broken" {
		log.Fatal("the migration is broken")
	}
}
