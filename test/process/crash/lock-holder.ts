import { Producer } from '../../../src/kafka-client/produce/producer.ts'
import { openCluster } from '../../support/clients/connect-kafka-client.ts'
import { LOCK, WRITE_KINDS, type WriteKind, write } from './fenced-writes.ts'

/**
 * A program that acquires a lock and keeps sending fenced writes without checking that it still holds the
 * lock. Prints the result of each write.
 */
const [bootstrap, url] = process.argv.slice(2) as [string, string]

const RENEWAL_MS = 300

async function run(): Promise<void> {
  const producer = new Producer(await openCluster(bootstrap), { lingerMs: 0 })
  const headers = { 'content-type': 'application/json' }
  const request = async (method: string, path: string, body: object) => {
    const response = await fetch(`${url}/v1/locks/${LOCK}${path}`, {
      method,
      headers,
      body: JSON.stringify(body),
    })
    return (await response.json()) as { readonly token: number }
  }
  const { token } = await request('PUT', '', { ttl_ms: 1_000 })
  setInterval(() => void request('POST', '/renew', { token }), RENEWAL_MS)
  for (let at = 0; ; at++) {
    const kind: WriteKind = WRITE_KINDS[at % WRITE_KINDS.length]!
    process.stdout.write(`${kind} ${await write(kind, { producer, url, token })}\n`)
  }
}

void run()
