import { describe, expect, test } from 'vitest'
import {
  API_NAMES,
  API_TABLE,
  type Api,
  type ApiName,
  apiOfKey,
  encodeRequest,
  encodeResponse,
  readRequestHeader,
  readResponseHeader,
  ServedApis,
} from '../../../src/protocol/api.ts'
import { FrameSplitter } from '../../../src/protocol/frame-splitter.ts'
import { Reader } from '../../../src/protocol/reader.ts'
import type { EncodedFrame } from '../../../src/protocol/writer.ts'
import { capturedLines } from '../../support/data/captured-file-reader.ts'
import { decodes } from './message-codec-helpers.ts'

/* Tests the codecs against traffic captured between real clients and Apache Kafka. */

interface Captured {
  readonly title: string
  readonly api: Api
  readonly version: number
  readonly direction: 'request' | 'response'
  readonly frame: Buffer
}

const CAPTURED: readonly Captured[] = capturedLines('conversations').map(
  ([client, direction, name, version, base64]) => ({
    title: `${name} ${version} ${direction} (${client})`,
    api: API_TABLE[name as ApiName] as Api,
    version: Number(version),
    direction: direction as 'request' | 'response',
    frame: Buffer.from(base64!, 'base64'),
  }),
)

/** Decodes a complete frame and encodes it again. */
function reencode({ api, version, direction, frame }: Captured): EncodedFrame {
  const reader = new Reader(frame)
  let encoded: EncodedFrame
  if (direction === 'request') {
    const { correlationId, clientId } = readRequestHeader(reader)
    encoded = encodeRequest(api, version, correlationId, clientId, api.readRequest(reader, version) as never)
  } else {
    const correlationId = readResponseHeader(reader, api, version)
    encoded = encodeResponse(api, version, correlationId, api.readResponse(reader, version) as never)
  }
  expect(reader.bytesLeft).toBe(0)
  return encoded
}

/** Returns whether a frame decodes, or false if it is malformed or unsupported. Other errors are thrown. */
function readable({ api, version, direction }: Captured, frame: Buffer): boolean {
  let isKnown = true
  const wasRead = decodes(() => {
    const reader = new Reader(frame)
    if (direction === 'request') {
      const header = readRequestHeader(reader)
      const named = apiOfKey(header.apiKey)
      isKnown = !!named && header.apiVersion >= named.versionMin && header.apiVersion <= named.versionMax
      if (isKnown) named!.readRequest(reader, header.apiVersion)
    } else {
      readResponseHeader(reader, api, version)
      api.readResponse(reader, version)
    }
  })
  return wasRead && isKnown
}

function withSizePrefix(frame: Buffer): Buffer {
  const size = Buffer.alloc(4)
  size.writeInt32BE(frame.length)
  return Buffer.concat([size, frame])
}

describe('captured Kafka frames', () => {
  test.each(CAPTURED)('round-trips $title byte for byte', (captured) => {
    const encoded = Buffer.concat(reencode(captured).pieces as Buffer[])
    expect(encoded.toString('hex')).toBe(withSizePrefix(captured.frame).toString('hex'))
  })

  test('decodes the API key and version of each request header', () => {
    for (const { api, version, direction, frame } of CAPTURED) {
      if (direction === 'request')
        expect(readRequestHeader(new Reader(frame))).toMatchObject({ apiKey: api.key, apiVersion: version })
    }
  })

  test('rejects a frame truncated at any position', () => {
    for (const captured of CAPTURED) {
      for (let length = 0; length < captured.frame.length; length++) {
        if (readable(captured, captured.frame.subarray(0, length))) {
          expect.unreachable(`${captured.title} was read from ${length} bytes`)
        }
      }
    }
  })

  test('decodes or cleanly rejects a frame with any bit flipped', () => {
    for (const captured of CAPTURED) {
      const frame = Buffer.from(captured.frame)
      for (let bit = 0; bit < frame.length * 8; bit++) {
        frame[bit >> 3]! ^= 1 << (bit & 7)
        readable(captured, frame)
        frame[bit >> 3]! ^= 1 << (bit & 7)
      }
    }
  })

  test('B2: splits a stream into the original frames for any chunk size', () => {
    const stream = Buffer.concat(CAPTURED.map(({ frame }) => withSizePrefix(frame)))
    for (const chunkBytes of [1, 2, 3, 7, 64, 1000, stream.length]) {
      const splitter = new FrameSplitter()
      let count = 0
      for (let position = 0; position < stream.length; position += chunkBytes) {
        splitter.push(stream.subarray(position, position + chunkBytes))
        for (let step = splitter.next(); step.kind !== 'more'; step = splitter.next()) {
          if (step.kind === 'need-lease') splitter.grant()
          else if (step.kind === 'frame') expect(step.frame.equals(CAPTURED[count++]!.frame)).toBe(true)
          else expect.unreachable(step.kind)
        }
      }
      expect(count).toBe(CAPTURED.length)
    }
  })

  test('A4: advertises the same version ranges as Kafka', () => {
    const response = CAPTURED.find(({ title }) => title.startsWith('ApiVersions 4 response'))!
    const reader = new Reader(response.frame)
    readResponseHeader(reader, response.api, 4)
    const kafka = API_TABLE.ApiVersions.readResponse(reader, 4).apiKeys
    // Only Kafka's own brokers send the share coordinator APIs.
    const forClients = kafka.filter(({ apiKey }) => apiKey < 83 || apiKey > 87)
    expect(new ServedApis(API_NAMES).advertised).toEqual(
      forClients.sort((left, right) => left.apiKey - right.apiKey),
    )
  })
})
