import { connect } from 'node:net'
import { percentile } from '../../test/support/checkers/statistics.ts'

interface ClosedLoopOutcome {
  readonly responsesPerSecond: number
  readonly p50Ms: number
  readonly p99Ms: number
}

/** Sends a request and resolves to the response, truncated if it is long. */
export type SendRequest = (request: string) => Promise<string>

const WARM_UP_MS = 1_000
const SAMPLE_EVERY = 64
const HEAD_BYTES_MAX = 2_048

/** Measures throughput and latency of `concurrency` clients that each keep one request in flight. */
export async function measureClosedLoop(
  seconds: number,
  concurrency: number,
  send: (client: number, iteration: number) => Promise<unknown>,
): Promise<ClosedLoopOutcome> {
  const timesMs: number[] = []
  let count = 0
  let isDone = false
  const client = async (index: number): Promise<void> => {
    for (let iteration = 0; !isDone; iteration++) {
      const startMs = performance.now()
      await send(index, iteration)
      if (++count % SAMPLE_EVERY === 0) timesMs.push(performance.now() - startMs)
    }
  }
  const clients = Array.from({ length: concurrency }, (_none, index) => client(index))
  await new Promise((resolve) => setTimeout(resolve, WARM_UP_MS))
  const countBefore = count
  const startMs = performance.now()
  timesMs.length = 0
  await new Promise((resolve) => setTimeout(resolve, seconds * 1000))
  const responsesPerSecond = ((count - countBefore) / (performance.now() - startMs)) * 1000
  isDone = true
  await Promise.all(clients)
  return { responsesPerSecond, p50Ms: percentile(timesMs, 0.5), p99Ms: percentile(timesMs, 0.99) }
}

/**
 * Opens a connection for one request at a time. `lengthOf` derives a response's length from its first bytes,
 * and throws for an error response.
 */
export async function openConnection(
  port: number,
  lengthOf: (prefix: string) => number,
): Promise<SendRequest> {
  const socket = connect({ port, host: '127.0.0.1', noDelay: true })
  await new Promise<void>((resolve, reject) => socket.once('connect', resolve).once('error', reject))
  let onResponse: (response: string) => void = () => {}
  let prefix = ''
  let remaining = 0
  socket.on('data', (chunk: Buffer) => {
    if (remaining === 0) {
      prefix = chunk.latin1Slice(0, Math.min(chunk.length, HEAD_BYTES_MAX))
      remaining = lengthOf(prefix)
    }
    remaining -= chunk.length
    if (remaining === 0) onResponse(prefix)
  })
  return (request) =>
    new Promise((resolve) => {
      onResponse = resolve
      socket.write(request)
    })
}

/** Returns the total length of an HTTP response from its first bytes. Throws unless the status is 200. */
export function httpLength(prefix: string): number {
  const length = /content-length: (\d+)/i.exec(prefix)
  if (!prefix.startsWith('HTTP/1.1 200') || length === null) throw new Error(prefix)
  return prefix.indexOf('\r\n\r\n') + 4 + Number(length[1])
}
