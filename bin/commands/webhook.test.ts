import { writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { ManualEnvironment } from '../../src/base/environment.ts'
import { newSecret } from '../../src/extensions/webhooks/message/secret.ts'
import { MODES } from '../../src/extensions/webhooks/message/settings.ts'
import { newKeyPair } from '../../src/extensions/webhooks/message/signatures.ts'
import { FakeIo } from '../../test/support/fake-io.ts'
import { testDirectory } from '../../test/support/test-directory.ts'
import { until } from '../../test/support/turns.ts'
import { run } from '../program.ts'

const SECRET = newSecret(Buffer.alloc(32, 1))
const OTHER = newSecret(Buffer.alloc(32, 2))
const PAIR = newKeyPair(Buffer.alloc(32, 3))
const VALUE = '{"type": "order.paid", "id": 17}'

/** A delivery as `webhook preview` shows it. */
interface Previewed {
  readonly headers: Record<string, string>
  readonly body: string
}

async function say(words: readonly string[], input = '', environment = new ManualEnvironment()) {
  const io = new FakeIo(environment)
  io.inputChunks = [input]
  const exitCode = await run(words, io)
  return { exitCode, out: io.outText, notes: io.notes }
}

async function previewed(...words: readonly string[]): Promise<Previewed> {
  const { out } = await say(['--json', 'webhook', 'preview', ...words])
  return JSON.parse(out) as Previewed
}

describe('millrace webhook preview', () => {
  it('shows the request, and the secret that it has made for it', async () => {
    const { exitCode, out, notes } = await say(['webhook', 'preview', VALUE, '-k', '17'])
    expect(exitCode).toBe(0)
    expect(notes).toEqual([
      expect.stringMatching(/^the sample webhook request is signed with a generated secret: whsec_\S{44}$/),
    ])
    expect(out).toMatch(/^user-agent: Millrace\n(?:[\w-]+: .+\n)+\n\{"type": "order.paid", "id": 17\}\n$/)
    expect(out).toContain('\nwebhook-key: 17\n')
  })

  it('says what does not go together', async () => {
    const enveloped = await say(['webhook', 'preview', 'x', '--mode', 'cloudevents_binary', '--envelope'])
    expect(enveloped).toMatchObject({
      exitCode: 2,
      notes: [expect.stringContaining('has its own envelope')],
    })
    const secret = await say(['webhook', 'preview', 'x', '--secret', 'hush'])
    expect(secret).toMatchObject({
      exitCode: 2,
      notes: [expect.stringContaining('invalid webhook secret: use whsec_')],
    })
    expect(secret.notes.join()).not.toContain('hush')
  })
})

describe('millrace webhook verify', () => {
  const directory = testDirectory()

  /** Checks a delivery, whose headers are given as a file. */
  function verified({ headers, body }: Previewed, secret: string, environment?: ManualEnvironment) {
    const file = join(directory, 'headers')
    writeFileSync(file, JSON.stringify(headers))
    return say(['webhook', 'verify', '--secret', secret, '--headers', file], body, environment)
  }

  it.each(MODES.filter((mode) => mode !== 'raw'))('believes what is sent in mode %s', async (mode) => {
    const delivery = await previewed(VALUE, '--mode', mode, '--secret', SECRET, '--secret', PAIR.secretKey)
    for (const secret of [SECRET, SECRET.slice('whsec_'.length), PAIR.publicKey, PAIR.secretKey])
      expect(await verified(delivery, secret)).toMatchObject({
        exitCode: 0,
        notes: ['the webhook signature in the webhook-signature header is valid'],
      })
    expect((await verified(delivery, OTHER)).exitCode).toBe(1)
  })

  it.each([
    ['github', 'x-hub-signature-256'],
    ['stripe', 'stripe-signature'],
  ])('knows the signatures of %s', async (mode, header) => {
    const delivery = await previewed(VALUE, '--mode', mode, '--secret', 'hush')
    expect((await verified(delivery, 'hush')).notes).toEqual([
      `the webhook signature in the ${header} header is valid`,
    ])
    expect((await verified(delivery, 'hash')).exitCode).toBe(1)
  })

  it('says why a delivery is not to be believed', async () => {
    const delivery = await previewed(VALUE, '--secret', SECRET)
    const { headers, body } = delivery
    const why = async (given: Previewed, secret = SECRET, atMs = 1_700_000_000_000) => {
      const { exitCode, notes } = await verified(given, secret, new ManualEnvironment({ wallMs: atMs }))
      expect(exitCode).toBe(1)
      return notes.join()
    }
    expect(await why(delivery, OTHER)).toContain('the secret is wrong, or the body, ID or timestamp changed')
    expect(await why({ headers, body: `${body} ` })).toContain(
      'the secret is wrong, or the body, ID or timestamp',
    )
    expect(await why(delivery, SECRET, 1_700_000_360_000)).toContain(
      'it is 6m00s old and the tolerance is 5m00s',
    )
    expect(await why(delivery, SECRET, 1_699_999_000_000)).toContain('in the future: check the clocks')
    expect(await why({ headers, body: `${body}\n` })).toContain('without the trailing newline')
    const compact = await previewed(JSON.stringify(JSON.parse(VALUE)), '--secret', SECRET)
    expect(await why({ ...compact, body })).toContain('the same JSON without whitespace')
    expect(await why(delivery, 'hush')).toContain('invalid webhook secret: use whsec_')
    expect(await why({ headers: {}, body })).toContain('the webhook request is not signed')
    const { 'webhook-id': _, ...nameless } = headers
    expect(await why({ headers: nameless, body })).toContain('the webhook-id header is missing')
    expect(await why({ headers: { ...headers, 'webhook-timestamp': 'now' }, body })).toContain(
      'webhook-timestamp',
    )
  })

  it('takes headers as options or as lines, and the body from a file', async () => {
    const { headers, body } = await previewed(VALUE, '--secret', SECRET)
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
    const words = ['webhook', 'verify', '--secret', SECRET, '--headers', path, '--body', file]
    expect(await say(['-J', ...words, '-H', `Webhook-Id: ${id}`])).toMatchObject({
      exitCode: 0,
      out: '{"signedBy":"webhook-signature"}\n',
    })
    expect((await say(words)).notes.join()).toContain('the webhook-id header is missing')
    expect((await say([...words, '--body', join(directory, 'none')])).notes.join()).toContain('cannot read')
  })
})

/** Runs `webhook listen` on a free port. */
async function listening(...words: readonly string[]) {
  const io = new FakeIo(new ManualEnvironment())
  const exitCode = run(['webhook', 'listen', '--port', '0', ...words], io)
  await until(() => io.notes.length > 0)
  const url = io.notes[0]!.replace('listening on ', '')
  const post = async ({ headers, body }: Previewed): Promise<number> =>
    (await fetch(url, { method: 'POST', headers, body })).status
  return { io, exitCode, url, post }
}

describe('millrace webhook listen', () => {
  it('prints each delivery, marks what comes again, and refuses what is not signed', async () => {
    const { io, exitCode, post } = await listening('--secret', SECRET)
    const delivery = await previewed(VALUE, '--secret', SECRET, '-H', 'webhook-id=evt_1')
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

  it('answers as it is told to, and in its time', async () => {
    const { io, exitCode, post } = await listening('--status', '503', '--delay', '10s')
    const answer = post({ headers: {}, body: 'x' })
    const environment = io.environment as ManualEnvironment
    await until(() => environment.pendingTimers > 0)
    expect(io.outText).toBe('')
    environment.advance(10_000)
    expect(await answer).toBe(503)
    io.interrupt()
    await exitCode
    expect(io.outText).toContain('  503  -  1 byte\n')
    expect(io.notes.slice(1)).toEqual([
      'webhook signatures are not verified; pass --secret to verify them',
      '1 delivery, 1 given an error response',
    ])
    const failing = await listening('--fail-rate', '1')
    expect(await failing.post({ headers: {}, body: 'x' })).toBe(500)
    failing.io.interrupt()
    await failing.exitCode
  })

  it('sends deliveries on, and answers what they are answered', async () => {
    const seen: unknown[] = []
    const server = createServer((request, response) => {
      seen.push(request.headers['webhook-id'])
      response.writeHead(302, { location: '/elsewhere' }).end('moved')
    })
    await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
    const target = `http://127.0.0.1:${(server.address() as AddressInfo).port}/hooks`
    const { io, exitCode, post } = await listening('--forward', target)
    const delivery = { headers: { 'webhook-id': 'evt_1' }, body: '{}' }
    expect(await post(delivery)).toBe(302)
    server.closeAllConnections()
    await new Promise((resolve) => server.close(resolve))
    expect(await post(delivery)).toBe(502)
    expect(seen).toEqual(['evt_1'])
    io.interrupt()
    await exitCode
  })

  it('takes part in the handshake of CloudEvents, and says where its port is taken', async () => {
    const { io, exitCode, url } = await listening()
    const headers = { 'webhook-request-origin': 'broker.example' }
    const { status, headers: answered } = await fetch(url, { method: 'OPTIONS', headers })
    expect([status, answered.get('webhook-allowed-origin')]).toEqual([200, 'broker.example'])
    expect((await fetch(url)).status).toBe(405)
    const second = await say(['webhook', 'listen', '--port', new URL(url).port])
    expect(second).toMatchObject({
      exitCode: 1,
      notes: [expect.stringContaining('choose another port with --port')],
    })
    io.interrupt()
    await exitCode
  })
})
