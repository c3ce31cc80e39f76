package api

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"github.com/supervisord/supervisord/internal/decide/rehearsal"
)

type (
	// MigrationUpdate is the data of an event of POST /v1/deploy/rehearse.
	MigrationUpdate = rehearsal.Update
	// MigrationReport is the outcome of a rehearsal of migrations.
	MigrationReport = rehearsal.Report
	// MigrationDatabase is the part of a MigrationReport that concerns one database.
	MigrationDatabase = rehearsal.Database
	// MigrationJob is the outcome of one job in a MigrationReport.
	MigrationJob = rehearsal.Job
)

// RehearsalTag is the only tag under which a token with the rehearse role can upload an image.
const RehearsalTag = rehearsal.UploadTag

// maxMigrationUpdate limits an event of a rehearsal. The largest has the report.
const maxMigrationUpdate = 16 << 20

// RehearseMigrations runs the migrations of a deploy on a copy of the newest backup, and passes the
// progress to a function. Canceling ctx ends the rehearsal.
func RehearseMigrations(ctx context.Context, c *Client, d Deploy, progress func(MigrationUpdate)) (report MigrationReport, err error) {
	body, err := json.Marshal(d)
	if err != nil {
		return report, fmt.Errorf("encode the request: %w", err)
	}
	r, err := c.request(ctx, http.MethodPost, "v1/deploy/rehearse", nil, bytes.NewReader(body))
	if err != nil {
		return report, err
	}
	r.Header.Set("Content-Type", "application/json")
	waiting, end := withoutResponseTimeout(c)
	defer end()
	response, err := waiting.do(r)
	if err != nil {
		return report, err
	}
	defer response.Body.Close()
	lines := bufio.NewScanner(response.Body)
	lines.Buffer(nil, maxMigrationUpdate)
	for lines.Scan() {
		data, ok := strings.CutPrefix(lines.Text(), "data: ")
		if !ok {
			continue
		}
		var u MigrationUpdate
		switch err := json.Unmarshal([]byte(data), &u); {
		case err != nil:
			return report, errors.Join(fmt.Errorf("read the rehearsal's progress: %w", err), lines.Err())
		case u.Report != nil:
			return *u.Report, nil
		case u.Error != "":
			return report, errors.New(u.Error)
		}
		progress(u)
	}
	if ctx.Err() != nil {
		return report, context.Cause(ctx)
	}
	return report, &UnreachableError{Where: c.where, Err: errors.Join(errors.New("the rehearsal ended without a report"), lines.Err())}
}
