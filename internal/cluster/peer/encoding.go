package peer

import (
	"bytes"
	"encoding/json"
	"io"

	"github.com/fxamacker/cbor/v2"
)

// encoding is the media type of a body. Both encodings identify fields by their JSON names, and ignore unknown fields.
type encoding string

const (
	encodingJSON encoding = "application/json"
	encodingCBOR encoding = "application/cbor"
)

// encodingOf returns the encoding that a Content-Type or Accept header selects.
func encodingOf(header string) encoding {
	if encoding(header) == encodingCBOR {
		return encodingCBOR
	}
	return encodingJSON
}

func (e encoding) marshal(v any) ([]byte, error) {
	if e == encodingJSON {
		return json.Marshal(v)
	}
	mode, err := cbor.EncOptions{Time: cbor.TimeRFC3339Nano}.EncMode()
	if err != nil {
		return nil, err
	}
	return mode.Marshal(v)
}

// decode reads a body into v. The caller limits the size of the body.
func (e encoding) decode(body io.Reader, v any) error {
	if e == encodingJSON {
		return json.NewDecoder(body).Decode(v)
	}
	// Messages from other programs, such as Docker, may be invalid UTF-8.
	mode, err := cbor.DecOptions{UTF8: cbor.UTF8DecodeInvalid}.DecMode()
	if err != nil {
		return err
	}
	var data bytes.Buffer
	if _, err := data.ReadFrom(body); err != nil {
		return err
	}
	return mode.Unmarshal(data.Bytes(), v)
}
