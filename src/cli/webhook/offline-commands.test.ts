import { writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { createSigningKeyPair } from '../../../test/support/data/signing-key-pair.ts'
import { FakeIo } from '../../../test/support/fakes/fake-cli-io.ts'
import { testDirectory } from '../../../test/support/runtime/test-directory.ts'
import { until } from '../../../test/support/runtime/wait.ts'
import { ManualEnvironment } from '../../base/environment.ts'
import { WEBHOOK_MODES } from '../../extensions/webhooks/message/settings.ts'
import { formatSigningSecret } from '../../extensions/webhooks/message/signing-secret.ts'
import { runCli } from '../program.ts'

const SECRET = formatSigningSecret(Buffer.alloc(32, 1))
const OTHER_SECRET = formatSigningSecret(Buffer.alloc(32, 2))
const PAIR = createSigningKeyPair(Buffer.alloc(32, 3))
const VALUE = '{"type": "order.paid", "id": 17}'

/** The JSON output of `webhook preview`. */
interface PreviewRequest {
  readonly headers: Record<string, string>
  readonly body: string
}

async function cli(args: readonly string[], input = '', environment = new ManualEnvironment()) {
  const io = new FakeIo(environment)
  io.inputChunks = [input]
  const exitCode = await runCli(args, io)
  return { exitCode, out: io.outText, notes: io.notes }
}

async function preview(...args: readonly string[]): Promise<PreviewRequest> {
  const { out } = await cli(['--json', 'webhook', 'preview', ...args])
  return JSON.parse(out) as PreviewRequest
}

describe('millrace webhook preview', () => {
  it('prints the request and the generated secret', async () => {
    const { exitCode, out, notes } = await cli(['webhook', 'preview', VALUE, '-k', '17'])
    expect(exitCode).toBe(0)
    expect(notes).toEqual([
      expect.stringMatching(/^the sample webhook request is signed with a generated secret: whsec_\S{44}$/),
    ])
    expect(out).toMatch(/^user-agent: Millrace\n(?:[\w-]+: .+\n)+\n\{"type": "order.paid", "id": 17\}\n$/)
    expect(out).toContain('\nwebhook-key: 17\n')
  })

  it('rejects conflicting options and an invalid secret', async () => {
    const enveloped = await cli(['webhook', 'preview', 'x', '--mode', 'cloudevents_binary', '--envelope'])
    expect(enveloped).toMatchObject({
      exitCode: 2,
      notes: [expect.stringContaining('has its own envelope')],
    })
    const secret = await cli(['webhook', 'preview', 'x', '--secret', 'hush'])
    expect(secret).toMatchObject({
      exitCode: 2,
      notes: [expect.stringContaining('invalid webhook secret: use whsec_')],
    })
    expect(secret.notes.join()).not.toContain('hush')
  })
})

describe('millrace webhook verify', () => {
  const directory = testDirectory()

  /** Runs `webhook verify` with the headers in a file and the body on stdin. */
  function verify({ headers, body }: PreviewRequest, secret: string, environment?: ManualEnvironment) {
    const file = join(directory, 'headers')
    writeFileSync(file, JSON.stringify(headers))
    return cli(['webhook', 'verify', '--secret', secret, '--headers', file], body, environment)
  }

  it.each(WEBHOOK_MODES.filter((mode) => mode !== 'raw'))(
    'accepts a request signed in mode %s',
    async (mode) => {
      const delivery = await preview(VALUE, '--mode', mode, '--secret', SECRET, '--secret', PAIR.secretKey)
      for (const secret of [SECRET, SECRET.slice('whsec_'.length), PAIR.publicKey, PAIR.secretKey])
        expect(await verify(delivery, secret)).toMatchObject({
          exitCode: 0,
          notes: ['the webhook signature in the webhook-signature header is valid'],
        })
      expect((await verify(delivery, OTHER_SECRET)).exitCode).toBe(1)
    },
  )

  it.each([
    ['github', 'x-hub-signature-256'],
    ['stripe', 'stripe-signature'],
  ])('verifies %s signatures', async (mode, header) => {
    const delivery = await preview(VALUE, '--mode', mode, '--secret', 'hush')
    expect((await verify(delivery, 'hush')).notes).toEqual([
      `the webhook signature in the ${header} header is valid`,
    ])
    expect((await verify(delivery, 'hash')).exitCode).toBe(1)
  })

  it('explains why verification failed', async () => {
    const delivery = await preview(VALUE, '--secret', SECRET)
    const { headers, body } = delivery
    const failureReason = async (request: PreviewRequest, secret = SECRET, atMs = 1_700_000_000_000) => {
      const { exitCode, notes } = await verify(request, secret, new ManualEnvironment({ wallMs: atMs }))
      expect(exitCode).toBe(1)
      return notes.join()
    }
    expect(await failureReason(delivery, OTHER_SECRET)).toContain(
      'the secret is wrong, or the body, ID or timestamp changed',
    )
    expect(await failureReason({ headers, body: `${body} ` })).toContain(
      'the secret is wrong, or the body, ID or timestamp',
    )
    expect(await failureReason(delivery, SECRET, 1_700_000_360_000)).toContain(
      'it is 6m00s old and the tolerance is 5m00s',
    )
    expect(await failureReason(delivery, SECRET, 1_699_999_000_000)).toContain(
      'in the future: check the clocks',
    )
    expect(await failureReason({ headers, body: `${body}\n` })).toContain('without the trailing newline')
    const compact = await preview(JSON.stringify(JSON.parse(VALUE)), '--secret', SECRET)
    expect(await failureReason({ ...compact, body })).toContain('the same JSON without whitespace')
    expect(await failureReason(delivery, 'hush')).toContain('invalid webhook secret: use whsec_')
    expect(await failureReason({ headers: {}, body })).toContain('the webhook request is not signed')
    const { 'webhook-id': _, ...withoutId } = headers
    expect(await failureReason({ headers: withoutId, body })).toContain('the webhook-id header is missing')
    expect(await failureReason({ headers: { ...headers, 'webhook-timestamp': 'now' }, body })).toContain(
      'webhook-timestamp',
    )
  })

  it('reads headers from options or raw HTTP lines, and the body from a file', async () => {
    const { headers, body } = await preview(VALUE, '--secret', SECRET)
    const path = join(directory, 'lines')
    const file = join(directory, 'body')
    const { 'webhook-id': id, ...others } = headers
    writeFileSync(
      path,
      `POST / HTTP/1.1\r\n${Object.entries(others)
        .map(([name, text]) => `${name.toUpperCase()}: ${text}\r\n`)
        .join('')}`,
    )
    writeFileSync(file, body)
    const args = ['webhook', 'verify', '--secret', SECRET, '--headers', path, '--body', file]
    expect(await cli(['-J', ...args, '-H', `Webhook-Id: ${id}`])).toMatchObject({
      exitCode: 0,
      out: '{"signed_by":"webhook-signature"}\n',
    })
    expect((await cli(args)).notes.join()).toContain('the webhook-id header is missing')
    expect((await cli([...args, '--body', join(directory, 'none')])).notes.join()).toContain('file not found')
  })
})

/** Runs `webhook listen` on a free port. */
async function startListener(...args: readonly string[]) {
  const io = new FakeIo(new ManualEnvironment())
  const exitCode = runCli(['webhook', 'listen', '--port', '0', ...args], io)
  await until(() => io.notes.length > 0)
  const url = io.notes[0]!.replace('listening on ', '')
  const post = async ({ headers, body }: PreviewRequest): Promise<number> =>
    (await fetch(url, { method: 'POST', headers, body })).status
  return { io, exitCode, url, post }
}

describe('millrace webhook listen', () => {
  it('prints each delivery, marks duplicates and rejects invalid signatures', async () => {
    const { io, exitCode, post } = await startListener('--secret', SECRET)
    const delivery = await preview(VALUE, '--secret', SECRET, '-H', 'webhook-id=evt_1')
    expect(await post(delivery)).toBe(200)
    expect(await post(delivery)).toBe(200)
    expect(await post({ ...delivery, body: '{"type":"\\u001b[31m"}' })).toBe(401)
    io.interrupt()
    expect(await exitCode).toBe(0)
    const at = '2023-11-14T22:13:20.000Z'
    expect(io.outText.split('\n')).toEqual([
      `${at}  200  evt_1  order.paid, 32 bytes, verified (webhook-signature)`,
      `${at}  200  evt_1  order.paid, 32 bytes, duplicate (received 2 times), verified (webhook-signature)`,
      expect.stringContaining(
        `${at}  401  evt_1  \\x1b[31m, 21 bytes, duplicate (received 3 times), REJECTED: the webhook signature does not match`,
      ),
      '',
    ])
    expect(io.notes.at(-1)).toBe('3 deliveries, 2 with a duplicate ID, 1 rejected')
  })

  it('responds according to --status, --delay and --fail-rate', async () => {
    const { io, exitCode, post } = await startListener('--status', '503', '--delay', '10s')
    const response = post({ headers: {}, body: 'x' })
    const environment = io.environment as ManualEnvironment
    await until(() => environment.pendingTimers > 0)
    expect(io.outText).toBe('')
    environment.advance(10_000)
    expect(await response).toBe(503)
    io.interrupt()
    await exitCode
    expect(io.outText).toContain('  503  -  1 byte\n')
    expect(io.notes.slice(1)).toEqual([
      'webhook signatures are not verified; pass --secret to verify them',
      '1 delivery, 1 given an error response',
    ])
    const failing = await startListener('--fail-rate', '1')
    expect(await failing.post({ headers: {}, body: 'x' })).toBe(500)
    failing.io.interrupt()
    await failing.exitCode
  })

  it('forwards deliveries and returns the upstream status', async () => {
    const seen: unknown[] = []
    const server = createServer((request, response) => {
      seen.push(request.headers['webhook-id'])
      response.writeHead(302, { location: '/elsewhere' }).end('moved')
    })
    await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
    const target = `http://127.0.0.1:${(server.address() as AddressInfo).port}/hooks`
    const { io, exitCode, post } = await startListener('--forward', target)
    const delivery = { headers: { 'webhook-id': 'evt_1' }, body: '{}' }
    expect(await post(delivery)).toBe(302)
    server.closeAllConnections()
    await new Promise((resolve) => server.close(resolve))
    expect(await post(delivery)).toBe(502)
    expect(seen).toEqual(['evt_1'])
    io.interrupt()
    await exitCode
  })

  it('supports the CloudEvents handshake, and reports a port in use', async () => {
    const { io, exitCode, url } = await startListener()
    const headers = { 'webhook-request-origin': 'broker.example' }
    const { status, headers: responseHeaders } = await fetch(url, { method: 'OPTIONS', headers })
    expect([status, responseHeaders.get('webhook-allowed-origin')]).toEqual([200, 'broker.example'])
    expect((await fetch(url)).status).toBe(405)
    const second = await cli(['webhook', 'listen', '--port', new URL(url).port])
    expect(second).toMatchObject({
      exitCode: 1,
      notes: [expect.stringContaining('choose another port with --port')],
    })
    io.interrupt()
    await exitCode
  })
})
