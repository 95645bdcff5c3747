import { connect } from 'node:net'
import { deflateSync, gzipSync } from 'node:zlib'
import { BUILT_IN_SERVICES } from '../../src/broker/service-host/hosted-services.ts'
import { HTTP2_PREFACE } from '../support/brokers/all-listeners.ts'
import { MemoryBroker } from '../support/brokers/memory-broker.ts'
import { recordingLogger } from '../support/fakes/recording-logger.ts'
import { settled } from '../support/runtime/wait.ts'
import { mutated } from './mutate-bytes.ts'
import type { Random } from './random.ts'
import { checkNoExceptionLogged, type FuzzInputs, type FuzzTarget } from './target.ts'

/** HTTP/2 frame types and flags (RFC 9113, section 6). */
const FRAME = { data: 0, headers: 1, reset: 3, settings: 4, goAway: 7, windowUpdate: 8 }
const END_STREAM = 1
const END_HEADERS = 4

/** The values of each request header. The first is valid. */
const HEADERS = {
  ':method': ['POST', 'GET', 'HEAD', 'CONNECT'],
  ':scheme': ['http'],
  ':authority': ['localhost', '[', ''],
  ':path': ['/envoy.service.ratelimit.v3.RateLimitService/ShouldRateLimit', '/', '/%', '/\xff', '*'],
  'content-type': ['application/grpc', 'text/plain', ''],
  'grpc-timeout': ['10S', '1n', '0m', '99999999H', '-1S', 'soon', '\xff'],
  'grpc-encoding': ['identity', 'gzip', 'deflate', 'snappy', '__proto__', '\xff'],
  authorization: ['Bearer x', 'Basic', '\xff\t'],
  'trace-bin': ['AA==', '!', 'a,b'],
}

/** Sends valid and damaged HTTP/2 frames, headers and rate limit requests to a running gRPC listener. */
export class GrpcTarget implements FuzzTarget {
  readonly name = 'grpc'
  readonly weight = 2
  readonly #log = recordingLogger('error')
  #broker: MemoryBroker | null = null

  async run(random: Random, inputs: FuzzInputs): Promise<string> {
    this.#broker ??= await MemoryBroker.start(
      { 'rls.listener': '127.0.0.1:0' },
      { logger: this.#log.logger, services: BUILT_IN_SERVICES.map((service) => service.clone()) },
    )
    const frames = [Buffer.from(HTTP2_PREFACE), frame(FRAME.settings, 0, 0, Buffer.alloc(0))]
    for (let streamId = 1; streamId === 1 || random.chance(0.4); streamId += 2)
      frames.push(...call(random, streamId))
    inputs.set('stream', Buffer.concat(frames))
    const socket = connect({ host: '127.0.0.1', port: this.#broker.broker.rls!.port, noDelay: true })
    const received: Buffer[] = []
    socket.on('error', () => {}).on('data', (chunk: Buffer) => received.push(chunk))
    for (const bytes of frames) {
      socket.write(bytes)
      if (random.chance(0.3)) await settled(random.below(6))
    }
    await settled(random.below(40))
    if (random.chance(0.3)) socket.resetAndDestroy()
    else socket.destroy()
    checkNoExceptionLogged(this.#log.lines.splice(0))
    return `received frame types ${frameTypes(Buffer.concat(received))}`
  }

  async close(): Promise<void> {
    const broker = this.#broker
    this.#broker = null
    await broker?.stop()
  }
}

function call(random: Random, streamId: number): Buffer[] {
  const damaged = (bytes: Buffer, chance: number) => (random.chance(chance) ? mutated(random, bytes) : bytes)
  const headers = new Map(
    Object.entries(HEADERS)
      .filter(() => random.chance(0.98))
      .map(([name, values]) => [name, random.chance(0.88) ? values[0]! : random.pick(values)]),
  )
  // HPACK literals without indexing, and protobuf fields, of less than 127 bytes.
  const sized = (text: string) => String.fromCharCode(text.length) + text
  const block = Buffer.from(
    [...headers].map(([name, value]) => `\0${sized(name)}${sized(value)}`).join(''),
    'latin1',
  )
  const entry = `\x0a${sized('user')}\x12${sized('alice')}`
  const request = damaged(Buffer.from(`\x0a${sized('edge')}\x12${sized(`\x0a${sized(entry)}`)}\x18\x01`), 0.5)
  const encoding = headers.get('grpc-encoding')
  const body = damaged(
    encoding === 'gzip' ? gzipSync(request) : encoding === 'deflate' ? deflateSync(request) : request,
    0.2,
  )
  const message = Buffer.concat([
    Buffer.of(encoding === 'identity' ? 0 : 1, 0, 0, body.length >> 8, body.length),
    body,
  ])
  const frames = [
    frame(
      FRAME.headers,
      END_HEADERS | (random.chance(0.05) ? END_STREAM : 0),
      streamId,
      damaged(block, 0.05),
    ),
    frame(FRAME.data, random.chance(0.9) ? END_STREAM : 0, streamId, damaged(message, 0.1)),
  ]
  while (random.chance(0.3)) {
    const payload = random.pick([
      Buffer.of(0, 0, 0, random.below(14)),
      Buffer.alloc(8),
      random.bytes(6),
      message,
    ])
    const extra = frame(
      random.pick(Object.values(FRAME)),
      random.below(8),
      random.pick([0, streamId]),
      payload,
    )
    frames.splice(1 + random.below(frames.length), 0, damaged(extra, 0.2))
  }
  return frames
}

function frame(type: number, flags: number, streamId: number, payload: Buffer): Buffer {
  return Buffer.concat([
    Buffer.of(0, payload.length >> 8, payload.length, type, flags, 0, 0, 0, streamId),
    payload,
  ])
}

function frameTypes(bytes: Buffer): number[] {
  const types = new Set<number>()
  for (let position = 0; position + 9 <= bytes.length; position += 9 + bytes.readUIntBE(position, 3))
    types.add(bytes[position + 3]!)
  return [...types].sort()
}
