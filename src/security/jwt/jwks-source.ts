import { createReadStream } from 'node:fs'
import type { Readable } from 'node:stream'
import { fileURLToPath } from 'node:url'
import { ByteCollector } from '../../base/byte-collector.ts'
import type { Environment } from '../../base/environment.ts'
import { decodeText } from '../../base/text.ts'
import type { TruststoreOptions } from '../tls/tls-options.ts'

/**
 * Fetches the current JSON Web Key Set (RFC 7517) as text. Rejects with an error that gives the reason for a
 * failure.
 */
export type JwksSource = () => Promise<string>

/** The maximum size of a JWKS document. A typical one has a few keys of at most 2 KB each. */
const BYTES_MAX = 128 * 1024
export const JWKS_TIMEOUT_MS = 5_000
const OK = 200

/**
 * Returns a function that loads a JWKS from the configured `file:`, `https:` or `http:` URL. Redirects are
 * not followed.
 * @param truststore replaces the CAs that Node.js trusts, if it is set. Each download reads it again.
 */
export function createJwksSource(
  address: string,
  environment: Environment,
  truststore: TruststoreOptions,
): JwksSource {
  const url = new URL(address)
  if (url.protocol === 'file:') return () => readText(createReadStream(fileURLToPath(url)))
  return () => download(url, environment, truststore)
}

async function download(url: URL, environment: Environment, truststore: TruststoreOptions): Promise<string> {
  const { loadTruststore } = await import('../tls/tls-stores.ts')
  const ca = (await loadTruststore(truststore)).map(String)
  const controller = new AbortController()
  const timer = environment.setTimer(JWKS_TIMEOUT_MS, () => controller.abort())
  try {
    const { get } = url.protocol === 'https:' ? await import('node:https') : await import('node:http')
    return await new Promise<string>((resolve, reject) => {
      const options = { signal: controller.signal, agent: false, headers: { accept: 'application/json' } }
      const request = get(url, { ...options, ...(ca.length > 0 && { ca }) }, (response) => {
        if (response.statusCode === OK) readText(response).then(resolve, reject)
        else {
          response.destroy()
          reject(new Error(`the JWKS endpoint returned HTTP status ${response.statusCode}`))
        }
      })
      request.on('error', reject)
    })
  } catch (error) {
    throw controller.signal.aborted
      ? new Error(`the JWKS endpoint did not respond within ${JWKS_TIMEOUT_MS} ms`)
      : error
  } finally {
    timer.cancel()
  }
}

async function readText(stream: Readable): Promise<string> {
  const document = new ByteCollector()
  let byteCount = 0
  for await (const chunk of stream as AsyncIterable<Buffer>) {
    byteCount += chunk.length
    if (byteCount > BYTES_MAX) throw new Error(`the JWKS document is larger than ${BYTES_MAX} bytes`)
    document.add(chunk)
  }
  return decodeText(document.bytes, 'the JWKS document')
}
