import { API_NAMES, API_TABLE } from '../../src/protocol/api.ts'
import { FrameSplitter } from '../../src/protocol/frame-splitter.ts'
import { FAMILIES } from '../../src/protocol/messages/all-schemas.ts'
import { MalformedError, Reader } from '../../src/protocol/reader.ts'
import type { Message } from '../../src/protocol/schema.ts'
import { UnwritableError, Writer } from '../../src/protocol/writer.ts'
import { type Dictionary, randomFields, type Values } from './kafka-message-generator.ts'
import { mutated } from './mutate-bytes.ts'
import type { Random } from './random.ts'
import { hostileBatch } from './record-batch-generator.ts'
import { type FuzzTarget, invariant } from './target.ts'

const MESSAGES: ReadonlyMap<string, Message> = new Map(
  Object.values(FAMILIES).flatMap((family) => Object.entries(family as Record<string, Message>)),
)

/** The schema of a request or response. */
export function messageOf(name: string): Message {
  const message = MESSAGES.get(name)
  invariant(message !== undefined, `${name} has no schema`)
  return message
}

const DICTIONARY: Dictionary = {
  texts: ['', 'a', 'topic', 'group', 'x'.repeat(127), 'x'.repeat(128), '\u00e4\u{1f600}'],
  ids: ['\0'.repeat(16)],
  records: hostileBatch,
}

type Read = (reader: Reader, version: number) => Values
type Write = (writer: Writer, version: number, value: Values) => void

/**
 * Fuzzes the codecs of every Kafka API and version. Valid messages must round-trip, and mutated ones may
 * throw only `MalformedError`.
 */
export const decoders: FuzzTarget = {
  name: 'decoders',
  weight: 3,
  run(random, inputs) {
    const api = API_TABLE[random.pick(API_NAMES)]
    const isRequest = random.chance(0.7)
    const version = api.versionMin + random.below(api.versionMax - api.versionMin + 1)
    const message = messageOf(`${api.name}${isRequest ? 'Request' : 'Response'}`)
    const read = (isRequest ? api.readRequest : api.readResponse) as unknown as Read
    const write = (isRequest ? api.writeRequest : api.writeResponse) as unknown as Write
    const label = `${api.name} ${version} ${isRequest ? 'request' : 'response'}`
    const bytes = encode(write, version, randomFields(random, message.fields, version, DICTIONARY))
    if (bytes === null) return `${label} unwritable`
    inputs.set(label, bytes)
    if (random.chance(0.1)) {
      const reader = new Reader(bytes)
      const reencoded = encode(write, version, read(reader, version))
      invariant(reader.bytesLeft === 0, `${label} was not read completely`)
      invariant(reencoded?.equals(bytes) === true, `${label} did not round-trip`)
      return `${label} intact`
    }
    const changed = mutated(random, bytes)
    inputs.set(label, changed)
    return `${label} ${outcome(() => read(new Reader(changed), version))}`
  },
}

function encode(write: Write, version: number, value: Values): Buffer | null {
  const writer = new Writer()
  try {
    write(writer, version, value)
  } catch (error) {
    if (error instanceof UnwritableError) return null
    throw error
  }
  return Buffer.concat(writer.finish().pieces as Buffer[])
}

function outcome(read: () => unknown): string {
  try {
    read()
    return 'read'
  } catch (error) {
    if (error instanceof MalformedError) return 'malformed'
    throw error
  }
}

const FRAME_BYTES_MAX = 3_000_000

/**
 * Fuzzes the frame splitter. It must return the original frames for any chunk boundaries and all three input
 * methods.
 */
export const splitter: FuzzTarget = {
  name: 'splitter',
  weight: 1,
  run(random, inputs) {
    const frames = Array.from({ length: 1 + random.below(5) }, () => randomFrame(random))
    const stream = Buffer.concat(frames.flatMap((frame) => [sizeOf(frame.length), frame]))
    const isMutated = random.chance(0.2)
    const sent = isMutated ? mutated(random, stream) : stream
    inputs.set('stream', sent)
    const { got: received, end } = split(random, sent)
    if (isMutated) return `mutated stream ${end}`
    invariant(end === 'more', 'a valid stream must be accepted')
    invariant(received.length === frames.length, 'the frame count changed')
    for (const [index, frame] of received.entries())
      invariant(frame.equals(frames[index]!), 'the content of a frame changed')
    return 'intact stream'
  },
}

function randomFrame(random: Random): Buffer {
  return Buffer.alloc(random.chance(0.1) ? random.below(200_000) : random.length(3000), random.below(256))
}

function sizeOf(size: number): Buffer {
  const bytes = Buffer.alloc(4)
  bytes.writeInt32BE(size)
  return bytes
}

function split(random: Random, stream: Buffer): { got: Buffer[]; end: string } {
  const splitter = new FrameSplitter(FRAME_BYTES_MAX)
  const received: Buffer[] = []
  let position = 0
  while (position < stream.length) {
    const count = Math.min(stream.length - position, 1 + random.length(100_000))
    const chunk = stream.subarray(position, position + count)
    const target = random.chance(0.5) ? splitter.directReadTarget() : null
    const isLent = target === null && random.chance(0.5)
    if (target !== null) {
      const filled = chunk.copy(target)
      splitter.commitDirectRead(filled)
      position += filled
    } else {
      position += count
      // A lent buffer is overwritten afterwards, to detect retained references.
      const copy = Buffer.from(chunk)
      if (isLent) splitter.pushBorrowed(copy)
      else splitter.push(copy)
      const end = drain(splitter, received)
      if (isLent) {
        splitter.copyBorrowed()
        copy.fill(0xaa)
      }
      if (end === 'invalid') return { got: received, end }
      continue
    }
    drain(splitter, received)
  }
  return { got: received, end: drain(splitter, received) }
}

function drain(splitter: FrameSplitter, received: Buffer[]): 'more' | 'invalid' {
  for (;;) {
    const step = splitter.next()
    if (step.kind === 'need-lease') {
      splitter.peekInt16()
      splitter.grant()
    } else if (step.kind === 'frame') received.push(Buffer.from(step.frame))
    else return step.kind
  }
}
