package probe

import (
	"bufio"
	"bytes"
	"cmp"
	"encoding/binary"
	"io"
	"math"
	"net"
	"net/http"
	"net/textproto"
	"path"
	"strconv"
	"strings"

	"github.com/supervisord/supervisord/internal/base/text"
)

// Record types of FastCGI 1.0.
const (
	fcgiBegin  = 1
	fcgiEnd    = 3
	fcgiParams = 4
	fcgiStdin  = 5
	fcgiStdout = 6
	fcgiStderr = 7
)

const (
	fcgiVersion   = 1
	fcgiResponder = 1
)

// askFastCGI runs a script and returns its response.
func askFastCGI(conn net.Conn, s Script, variables []variable) (*http.Response, error) {
	file := path.Join(s.Root, s.Name)
	variables = append(variables, variable{"GATEWAY_INTERFACE", "CGI/1.1"}, variable{"REDIRECT_STATUS", "200"},
		variable{"DOCUMENT_ROOT", s.Root}, variable{"SCRIPT_NAME", s.Name}, variable{"SCRIPT_FILENAME", file})
	if s.PathInfo != "" {
		variables = append(variables, variable{"PATH_INFO", s.PathInfo})
	}
	var params []byte
	for _, v := range variables {
		params = appendLength(appendLength(params, len(v.name)), len(v.value))
		params = append(params, v.name+v.value...)
	}
	if len(params) > math.MaxUint16 {
		return nil, errTooLarge
	}
	request := appendRecord(nil, fcgiBegin, []byte{0, fcgiResponder, 0, 0, 0, 0, 0, 0})
	request = appendRecord(appendRecord(request, fcgiParams, params), fcgiParams, nil)
	if _, err := conn.Write(appendRecord(request, fcgiStdin, nil)); err != nil {
		return nil, err
	}
	stdout, stderr, err := readRecords(bufio.NewReader(conn))
	if err != nil {
		return nil, err
	}
	// php-fpm reports these as 404 and 403, which an application may also send.
	for _, content := range []string{"Primary script unknown", "Unable to open primary script", "security.limit_extensions"} {
		if bytes.Contains(stderr, []byte(content)) {
			return nil, badAnswer("cannot run %s; check x-ingress.fastcgi: %s", file, text.Quote(string(stderr)))
		}
	}
	return cgiResponse(stdout)
}

func appendLength(to []byte, n int) []byte {
	if n < 1<<7 {
		return append(to, byte(n))
	}
	return binary.BigEndian.AppendUint32(to, uint32(n)|1<<31)
}

// appendRecord appends a record of request 1.
func appendRecord(to []byte, kind byte, content []byte) []byte {
	to = binary.BigEndian.AppendUint16(append(to, fcgiVersion, kind, 0, 1), uint16(len(content)))
	return append(append(to, 0, 0), content...)
}

// readRecords reads until the request ends or a check has enough of its output.
func readRecords(r io.Reader) (stdout, stderr []byte, err error) {
	for len(stdout) < 2*maxBody {
		var head [8]byte
		if _, err := io.ReadFull(r, head[:]); err != nil {
			return nil, nil, err
		}
		if head[0] != fcgiVersion {
			return nil, nil, badAnswer("the response is not FastCGI: it starts with %q", head[:])
		}
		size := int(binary.BigEndian.Uint16(head[4:]))
		content := make([]byte, size+int(head[6])) // with padding
		if _, err := io.ReadFull(r, content); err != nil {
			return nil, nil, err
		}
		switch content = content[:size]; head[1] {
		case fcgiStdout:
			stdout = append(stdout, content...)
		case fcgiStderr:
			stderr = append(stderr, content[:min(size, maxBody-len(stderr))]...)
		case fcgiEnd:
			return stdout, stderr, nil
		}
	}
	return stdout, stderr, nil
}

// cgiResponse parses a script's output (RFC 3875, section 6).
func cgiResponse(output []byte) (*http.Response, error) {
	r := bufio.NewReader(bytes.NewReader(output))
	header, err := textproto.NewReader(r).ReadMIMEHeader()
	if err != nil {
		return nil, badAnswer("the response has no valid headers: %s", text.Quote(string(output)))
	}
	status := "200 OK"
	if header.Get("Location") != "" {
		status = "302 Found"
	}
	status = cmp.Or(header.Get("Status"), status)
	number, _, _ := strings.Cut(status, " ")
	code, err := strconv.Atoi(number)
	if err != nil {
		return nil, badAnswer("the response has an invalid status: %s", text.Quote(status))
	}
	return &http.Response{Status: status, StatusCode: code, Header: http.Header(header), Body: io.NopCloser(r)}, nil
}
