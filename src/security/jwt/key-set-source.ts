import { createReadStream } from 'node:fs'
import { get as getPlainly } from 'node:http'
import { get } from 'node:https'
import type { Readable } from 'node:stream'
import { fileURLToPath } from 'node:url'
import type { Environment } from '../../base/environment.ts'

/** Reads the text of a key set (RFC 7517) anew. Rejects with an Error that says why it can't be had. */
export type KeySetSource = () => Promise<string>

/** Key sets have a few keys of 2 KB at most. */
const BYTES_MAX = 1024 * 1024
const TIMEOUT_MS = 5_000
const OK = 200

/** The source at a `file:`, `https:` or `http:` URL that the operator has named. Redirects are not followed. */
export function keySetSource(address: string, environment: Environment): KeySetSource {
  const url = new URL(address)
  if (url.protocol === 'file:') return () => textOf(createReadStream(fileURLToPath(url)))
  return () => download(url, environment)
}

async function download(url: URL, environment: Environment): Promise<string> {
  const aborter = new AbortController()
  const timer = environment.setTimer(TIMEOUT_MS, () => aborter.abort())
  try {
    return await new Promise<string>((resolve, reject) => {
      const options = { signal: aborter.signal, agent: false, headers: { accept: 'application/json' } }
      const request = (url.protocol === 'https:' ? get : getPlainly)(url, options, (response) => {
        if (response.statusCode === OK) textOf(response).then(resolve, reject)
        else {
          response.destroy()
          reject(new Error(`the JWKS endpoint returned HTTP status ${response.statusCode}`))
        }
      })
      request.on('error', reject)
    })
  } catch (error) {
    throw aborter.signal.aborted
      ? new Error(`the JWKS endpoint did not respond within ${TIMEOUT_MS} ms`)
      : error
  } finally {
    timer.cancel()
  }
}

async function textOf(stream: Readable): Promise<string> {
  const chunks: Buffer[] = []
  let byteCount = 0
  for await (const chunk of stream as AsyncIterable<Buffer>) {
    byteCount += chunk.length
    if (byteCount > BYTES_MAX) throw new Error(`the JWKS document is larger than ${BYTES_MAX} bytes`)
    chunks.push(chunk)
  }
  return Buffer.concat(chunks).toString()
}
