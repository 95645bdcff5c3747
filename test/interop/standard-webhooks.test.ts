import { describe, expect, it } from 'vitest'
import { systemEnvironment } from '../../src/base/environment.ts'
import { buildWebhookRequest } from '../../src/extensions/webhooks/message/build-request.ts'
import { type MessageSettings, WEBHOOK_MODES } from '../../src/extensions/webhooks/message/settings.ts'
import { formatSigningSecret } from '../../src/extensions/webhooks/message/signing-secret.ts'
import { DownloadError, fetchFromPypi } from '../support/clients/client-generator.ts'
import { clientProgram, findPythonWith } from '../support/clients/external-clients.ts'
import { createSigningKeyPair } from '../support/data/signing-key-pair.ts'
import { runJson } from '../support/runtime/child-process.ts'

const python = findPythonWith('pip', 'python3-pip')
const VERSION = '1.4.2'

/**
 * Builds deliveries in every signed format, each signed with two secrets and a private key. The third listed
 * secret must fail verification.
 */
function deliveries() {
  const [old, next, other] = [1, 2, 4].map((byte) => formatSigningSecret(Buffer.alloc(32, byte)))
  const { secretKey, publicKey } = createSigningKeyPair(Buffer.alloc(32, 3))
  const formats: MessageSettings[] = WEBHOOK_MODES.filter((mode) => mode !== 'raw').map((mode) => ({ mode }))
  const values = ['{"id":17,"name":"Jörg"}', '', null, Buffer.from('fffe0080', 'hex')]
  return [...formats, { body: 'envelope' } as const].flatMap((settings) =>
    values.map((value, offset) => {
      const message = {
        id: `msg_${offset}`,
        topic: 'orders',
        partition: 0,
        offset,
        timestampMs: 1_790_000_000_000,
        key: null,
        value: value === null ? null : Buffer.from(value as string),
        headers: [],
      }
      const secrets = [next!, old!, secretKey]
      const { headers, body } = buildWebhookRequest(
        settings,
        secrets,
        message,
        systemEnvironment.wallMs(),
        'billing',
      )
      return {
        headers,
        body: body.toString(),
        secrets: [old, next, other],
        webhook: 'billing',
        keys: [publicKey],
      }
    }),
  )
}

describe.skipIf(python.missing)(`the Python Standard Webhooks library, with ${python.title}`, () => {
  it('verifies every delivery with both secrets of a rotation', { timeout: 90_000 }, async ({ skip }) => {
    const command = python.command ?? 'python3'
    const requirements = [`standardwebhooks[asymmetric]==${VERSION}`]
    const modules = await fetchFromPypi(`standardwebhooks-${VERSION}`, requirements, command).catch(
      (error: unknown) => {
        if (error instanceof DownloadError) skip(error.message)
        throw error
      },
    )
    const sent = deliveries()
    const environment = { PYTHONPATH: modules, PYTHONDONTWRITEBYTECODE: '1' }
    const program = [clientProgram('standard-webhooks.py')]
    const verified = await runJson(command, program, { environment, input: JSON.stringify(sent) })
    expect(verified).toEqual(sent.map(() => [true, true, 'No matching signature found', true]))
  })
})
