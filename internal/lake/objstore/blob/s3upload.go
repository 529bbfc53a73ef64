package blob

import (
	"bytes"
	"context"
	"io"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"

	"sluice.io/sluice/internal/sys/guard"
)

// maxSinglePut is the size up to which an object in memory is sent with one request. Two parts would take four requests in three round
// trips, which is slower and costs four times as much.
const maxSinglePut = 2 * partSize

func (s s3Service) upload(ctx context.Context, name string, r io.Reader) error {
	if all, ok := r.(*bytes.Reader); ok && all.Size() <= maxSinglePut {
		return s.putWhole(ctx, name, io.NewSectionReader(all, 0, all.Size()))
	}

	first, err := nextPart(r, nil)
	if err != nil {
		return err
	}
	if !first.last() {
		return s.uploadInParts(ctx, name, first, r)
	}
	return s.putWhole(ctx, name, first.SectionReader)
}

func (s s3Service) putWhole(ctx context.Context, name string, body *io.SectionReader) error {
	_, err := s.client.PutObject(ctx, &s3.PutObjectInput{
		Bucket:        s.bucket,
		Key:           &name,
		Body:          body,
		ContentLength: aws.Int64(body.Size()),
		ContentType:   aws.String(contentType),
	})
	return err
}

// uploadInParts writes an object with a multipart upload, and aborts that if it fails.
func (s s3Service) uploadInParts(ctx context.Context, name string, first part, rest io.Reader) error {
	// S3 keeps and bills the parts of an upload until it is aborted, which requires its ID. So neither request ends with ctx.
	cleanup, cancel := withCleanupTime(ctx)
	defer cancel()

	begun, err := s.client.CreateMultipartUpload(cleanup, &s3.CreateMultipartUploadInput{
		Bucket:            s.bucket,
		Key:               &name,
		ContentType:       aws.String(contentType),
		ChecksumAlgorithm: s.checksum,
	})
	if err != nil {
		return err
	}

	parts, err := s.sendParts(ctx, name, begun.UploadId, first, rest)
	if err == nil {
		_, err = s.client.CompleteMultipartUpload(ctx, &s3.CompleteMultipartUploadInput{
			Bucket:          s.bucket,
			Key:             &name,
			UploadId:        begun.UploadId,
			MultipartUpload: &types.CompletedMultipartUpload{Parts: parts},
		})
	}

	if err != nil {
		// If this fails too, the first error is the more useful one.
		_, _ = s.client.AbortMultipartUpload(cleanup, &s3.AbortMultipartUploadInput{Bucket: s.bucket, Key: &name, UploadId: begun.UploadId})
	}
	return err
}

// sendParts uploads all parts of an object, as many at a time as the memory for uploads allows.
func (s s3Service) sendParts(ctx context.Context, name string, id *string, first part, rest io.Reader) ([]types.CompletedPart, error) {
	allowed := maxParts
	if first.buffer != nil { // The parts of an object that is in memory need no more of it.
		var release func()
		allowed, release = reserveParts(maxParts)
		defer release()
	}

	free := make(chan []byte, allowed) // the buffers that no request uses
	for range allowed - 1 {
		free <- nil
	}

	g, sending := guard.WithContext(ctx)
	var sent []*types.CompletedPart
	send := func(p part) {
		result := &types.CompletedPart{PartNumber: aws.Int32(int32(len(sent) + 1))}
		sent = append(sent, result)
		g.Go(func() error {
			out, err := s.client.UploadPart(sending, &s3.UploadPartInput{
				Bucket:            s.bucket,
				Key:               &name,
				UploadId:          id,
				PartNumber:        result.PartNumber,
				Body:              p,
				ContentLength:     aws.Int64(p.Size()),
				ChecksumAlgorithm: s.checksum,
			})
			if err != nil {
				return err
			}

			result.ETag = out.ETag
			if s.checksum != "" {
				result.ChecksumCRC32 = out.ChecksumCRC32
			}
			free <- p.buffer
			return nil
		})
	}

	g.Go(func() (err error) {
		for p := first; p.Size() > 0; {
			send(p)
			if p.last() {
				break
			}

			select {
			case buffer := <-free:
				p, err = nextPart(rest, buffer)
			case <-sending.Done():
				err = sending.Err()
			}

			if err != nil {
				return err
			}
		}

		return nil
	})

	if err := g.Wait(); err != nil {
		return nil, err
	}
	parts := make([]types.CompletedPart, len(sent))
	for i, p := range sent {
		parts[i] = *p
	}
	return parts, nil
}
