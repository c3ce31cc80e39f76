package build

import (
	"archive/tar"
	"errors"
	"io"
)

// withFile returns a stream of the source archive with one file added.
func withFile(source io.ReadCloser, name string, text []byte) io.ReadCloser {
	out, in := io.Pipe()
	go func() {
		// Closing the reader stops this goroutine.
		in.CloseWithError(errors.Join(addFile(in, source, name, text), source.Close()))
	}()
	return out
}

func addFile(to io.Writer, source io.Reader, name string, text []byte) error {
	out := tar.NewWriter(to)
	for in := tar.NewReader(source); ; {
		h, err := in.Next()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return err
		}
		if err := out.WriteHeader(h); err != nil {
			return err
		}
		if _, err := io.Copy(out, in); err != nil {
			return err
		}
	}
	if err := out.WriteHeader(&tar.Header{Name: name, Mode: 0o644, Size: int64(len(text))}); err != nil {
		return err
	}
	if _, err := out.Write(text); err != nil {
		return err
	}
	return out.Close()
}
