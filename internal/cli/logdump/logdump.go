// Package logdump prints the files of a log, and the index bundles of the bucket.
package logdump

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"path/filepath"
	"strings"

	"varve/commitlog"
	"varve/internal/base/textfmt"
	"varve/tiering"
)

// Paths replaces directories by the files in them.
func Paths(args []string) ([]string, error) {
	if len(args) == 0 {
		return nil, errors.New("no file: give FILE..., directories, or --files a,b")
	}
	var paths []string
	for _, arg := range args {
		info, err := os.Stat(arg)
		if err != nil || !info.IsDir() {
			paths = append(paths, arg) // Dump reports a missing file
			continue
		}

		entries, err := os.ReadDir(arg)
		if err != nil {
			return nil, err
		}
		for _, e := range entries {
			if !e.IsDir() {
				paths = append(paths, filepath.Join(arg, e.Name()))
			}
		}
	}
	return paths, nil
}

// Dump prints the files at paths to out, and what is wrong with them to errOut.
func Dump(ctx context.Context, out, errOut io.Writer, paths []string, o commitlog.DumpOptions) error {
	d := commitlog.NewDumper(out, errOut, o)
	for _, path := range paths {
		var err error
		if filepath.Ext(path) == ".idx" {
			err = dumpBundle(ctx, out, d, path)
		} else {
			err = dumpFile(ctx, d, path)
		}
		if err != nil {
			return err
		}
	}
	return d.Finish()
}

// dumpFile prints a file of a log. It prints a compressed object as the segment that it holds, up to
// the first damaged frame.
func dumpFile(ctx context.Context, d *commitlog.Dumper, path string) error {
	file, err := os.Open(path)
	if err != nil {
		return d.File(ctx, path) // which reports it
	}
	defer func() { _ = file.Close() }()
	log := tiering.Decompressed(file)
	if log == nil {
		return d.File(ctx, path)
	}

	size, err := io.Copy(io.Discard, io.NewSectionReader(log, 0, math.MaxInt64))
	if err != nil {
		d.Problem(fmt.Errorf("%s: position %d: %w", path, size, err))
	}
	return d.Content(ctx, path, io.NewSectionReader(log, 0, size), size)
}

// maxBundleBytes is the largest .idx file that is read, in bytes. The indexes of a segment of 2 GiB
// take a few MiB.
const maxBundleBytes = 1 << 30

// dumpBundle prints an .idx object: what it says of its segment, and each index in it as if the
// bundle were a directory. Of a damaged bundle it prints only the head, which has a checksum of its
// own.
func dumpBundle(ctx context.Context, out io.Writer, d *commitlog.Dumper, path string) error {
	if _, err := fmt.Fprintf(out, "Dumping %s\n", path); err != nil {
		return err
	}

	data, err := readBundle(path)
	if err != nil {
		d.Problem(err)
		return nil
	}

	b, err := tiering.Decode(data)
	if err == nil {
		if err := printBundleHead(out, b); err != nil {
			return err
		}
		return dumpBundleParts(ctx, d, path, b)
	}

	d.Problem(fmt.Errorf("%s: %w", path, err))
	if b, err = tiering.DecodeHead(data); err != nil {
		return nil // Decode has said why
	}
	return printBundleHead(out, b)
}

func printBundleHead(out io.Writer, b *tiering.Bundle) error {
	s := b.Segment
	var text strings.Builder
	fmt.Fprintf(&text, "clusterId: %s topic: %s topicId: %s partition: %d segmentId: %s\n",
		b.ClusterID, textfmt.Printable(b.Topic), s.TopicPartition.TopicID, s.TopicPartition.Partition, s.ID)
	fmt.Fprintf(&text, "baseOffset: %d endOffset: %d leaderEpoch: %d maxTimestamp: %d logSize: %d logCrc: %d "+
		"chunks: %d\n",
		s.BaseOffset, s.EndOffset, s.LeaderEpoch, s.MaxTimestamp, s.LogBytes, s.LogCRC32C, len(b.Chunks))
	if s.StoredBytes > 0 {
		fmt.Fprintf(&text, "compression: zstd storedSize: %d storedCrc: %d\n", s.StoredBytes, b.StoredCRC32C)
	}
	if s.StorageClass != "" {
		fmt.Fprintf(&text, "storageClass: %s\n", textfmt.Printable(s.StorageClass))
	}

	for _, c := range b.Chunks {
		fmt.Fprintf(&text, "chunk position: %d size: %d firstOffset: %d maxTimestamp: %d crc: %d\n",
			c.Position, c.Length, c.FirstOffset, c.MaxTimestamp, c.CRC32C)
	}
	_, err := io.WriteString(out, text.String())
	return err
}

func dumpBundleParts(ctx context.Context, d *commitlog.Dumper, path string, b *tiering.Bundle) error {
	// Kafka names the indexes of a segment by its first offset. It names a snapshot by the offset
	// up to which that knows the producers: the segment's end.
	for _, part := range []struct {
		base   int64
		suffix string
		data   []byte
	}{
		{b.Segment.BaseOffset, ".index", b.Index},
		{b.Segment.BaseOffset, ".timeindex", b.TimeIndex},
		{b.Segment.BaseOffset, ".txnindex", b.TxnIndex},
		{b.Segment.EndOffset, ".snapshot", b.Producers},
	} {
		if part.data == nil {
			continue
		}
		if err := d.Bytes(ctx, filepath.Join(path, fmt.Sprintf("%020d%s", part.base, part.suffix)),
			part.data); err != nil {
			return err
		}
	}
	return d.Epochs(ctx, filepath.Join(path, "leader-epoch-checkpoint"), b.LeaderEpochs)
}

func readBundle(path string) ([]byte, error) {
	info, err := os.Stat(path)
	if err != nil {
		return nil, err
	}
	if info.Size() > maxBundleBytes {
		return nil, fmt.Errorf("%s: %d bytes are too many for an index bundle", path, info.Size())
	}
	return os.ReadFile(path)
}
