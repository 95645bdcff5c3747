import { describe, expect, test } from 'vitest'
import { PEER_PORT, PeerFixture } from '../../../test/support/fixtures/peer-fixture.ts'
import { deferred } from '../../../test/support/runtime/wait.ts'
import { ManualEnvironment } from '../../base/environment.ts'
import { anyValue, integerInRange } from '../../base/peer-schemas.ts'
import { FrameError, TRANSPORT_FRAME_KINDS } from './frame.ts'
import { PARTS_FEATURE, PeerRequestError, PeerRequestRejection, PeerRequests } from './peer-requests.ts'

/** Exposes the state of a promise synchronously: `value` is 'pending', the result or the error. */
function track(promise: Promise<unknown>): { value: unknown } {
  const seen: { value: unknown } = { value: 'pending' }
  promise.then(
    (value) => {
      seen.value = value
    },
    (error: Error) => {
      seen.value = error
    },
  )
  return seen
}

describe('a request to another broker', () => {
  test('passes the body and sender to the handler and returns the result', async () => {
    const fixture = new PeerFixture()
    const [broker1, broker2] = await fixture.pair()
    broker1.peers.serve('echo', anyValue, async (body, from) => ({ body, from }))
    const body = { texts: ['a', 'ü'], bytes: Buffer.from([1, 2]), none: null, large: 2 ** 50 }
    const response = track(broker2.peers.request(1, 'echo', body, 100))
    await fixture.pass(5)
    expect(response.value).toEqual({ body, from: 2 })
  })

  test('does not wait for earlier requests', async () => {
    const fixture = new PeerFixture()
    const [broker1, broker2] = await fixture.pair()
    const slow = deferred<string>()
    broker2.peers.serve('slow', anyValue, () => slow.promise)
    broker2.peers.serve('quick', anyValue, async () => 'quick')
    const responses = ['slow', 'quick'].map((name) => track(broker1.peers.request(2, name, null, 1000)))
    await fixture.pass(5)
    expect(responses.map(({ value }) => value)).toEqual(['pending', 'quick'])
    slow.resolve('slow')
    await fixture.pass(5)
    expect(responses[0]!.value).toBe('slow')
  })

  test('fails at once if there is no connection', async () => {
    const fixture = new PeerFixture()
    const broker1 = await fixture.start(1)
    const response = broker1.peers.request(2, 'echo', null, 1000)
    await expect(response).rejects.toMatchObject({ name: 'PeerRequestError', failure: 'unreachable' })
  })

  test('fails at once on disconnect, and a late response is dropped', async () => {
    const fixture = new PeerFixture()
    const [broker1, broker2] = await fixture.pair()
    const slow = deferred<string>()
    broker2.peers.serve('slow', anyValue, () => slow.promise)
    const response = track(broker1.peers.request(2, 'slow', null, 60_000))
    await fixture.pass(5)
    fixture.network.reset('b1', 'b2')
    await fixture.pass(1)
    expect(response.value).toMatchObject({ failure: 'lost' })
    await fixture.pass(100)
    slow.resolve('late')
    await fixture.pass(5)
    expect([broker1.events, broker2.events]).toEqual([
      ['+2', '-2', '+2'],
      ['+1', '-1', '+1'],
    ])
  })

  test('notifies its handler of a disconnect unless the handler unsubscribed', async () => {
    const fixture = new PeerFixture()
    const [broker1, broker2] = await fixture.pair()
    const notified: unknown[] = []
    broker2.peers.serve('slow', anyValue, (body, _, connection) => {
      const unsubscribe = connection.onClose(() => notified.push(body))
      if (body === 'deaf') unsubscribe()
      return new Promise(() => {})
    })
    const responses = ['a', 'deaf', 'b'].map((body) => track(broker1.peers.request(2, 'slow', body, 60_000)))
    await fixture.pass(5)
    expect(notified).toEqual([])
    fixture.network.reset('b1', 'b2')
    await fixture.pass(5)
    expect(notified).toEqual(['a', 'b'])
    expect(responses.map(({ value }) => value)).toMatchObject(responses.map(() => ({ failure: 'lost' })))
  })

  test('times out, and a late response is dropped', async () => {
    const fixture = new PeerFixture()
    const [broker1, broker2] = await fixture.pair()
    const slow = deferred<string>()
    broker2.peers.serve('slow', anyValue, () => slow.promise)
    const response = track(broker1.peers.request(2, 'slow', null, 300))
    await fixture.pass(290)
    expect(response.value).toBe('pending')
    await fixture.pass(20)
    expect(response.value).toMatchObject({ failure: 'timed-out' })
    slow.resolve('late')
    await fixture.pass(10)
    expect(broker1.peers.isConnected(2)).toBe(true)
  })

  test('times out within a second of its deadline if it was forwarded for a client', async () => {
    const fixture = new PeerFixture()
    const [broker1, broker2] = await fixture.pair()
    broker2.peers.serve('slow', anyValue, () => new Promise(() => {}))
    const responses = [1_500, 60_000].map((ms) => track(broker1.peers.request(2, 'slow', null, ms, 'ann')))
    await fixture.pass(1_490)
    expect(responses[0]!.value).toBe('pending')
    await fixture.pass(1_020)
    expect(responses).toMatchObject([{ value: { failure: 'timed-out' } }, { value: 'pending' }])
  })

  test('fails with the code and message of a rejection', async () => {
    const fixture = new PeerFixture()
    const [broker1, broker2] = await fixture.pair()
    broker2.peers.serve('lead', anyValue, () =>
      Promise.reject(new PeerRequestRejection('not-leader', 'node 3 leads')),
    )
    const responses = ['lead', 'what?'].map((name) => track(broker1.peers.request(2, name, null, 1000)))
    await fixture.pass(5)
    expect(responses[0]!.value).toBeInstanceOf(PeerRequestError)
    expect(responses.map(({ value }) => value)).toMatchObject([
      { failure: 'rejected', rejection: 'not-leader', message: 'node 3 leads' },
      { failure: 'rejected', rejection: 'unknown-request' },
    ])
  })

  test('fails if the handler throws, and the remote broker logs the stack trace', async () => {
    const fixture = new PeerFixture()
    const [broker1, broker2] = await fixture.pair()
    broker2.peers.serve('broken', anyValue, async (body) => (body as string[]).join())
    const response = track(broker1.peers.request(2, 'broken', null, 1000))
    await fixture.pass(5)
    expect(response.value).toMatchObject({ failure: 'rejected', rejection: 'fault' })
    expect(broker2.lines.filter((line) => line.includes('ERROR') && line.includes('stack='))).toHaveLength(1)
    expect(broker1.peers.isConnected(2)).toBe(true)
  })

  test('is rejected before the handler runs if it does not match the schema', async () => {
    const fixture = new PeerFixture()
    const [broker1, broker2] = await fixture.pair()
    broker2.peers.serve('double', integerInRange(0), async (count) => 2 * count)
    const responses = [track(broker1.peers.request(2, 'double', 'two', 1000))]
    responses.push(track(broker1.peers.request(2, 'double', 2, 1000)))
    await fixture.pass(5)
    expect(responses[0]!.value).toMatchObject({ failure: 'rejected', rejection: 'invalid-request' })
    expect(responses[1]!.value).toBe(4)
    expect(broker2.lines.filter((line) => line.includes('ERROR'))).toEqual([])
  })

  test('fails if 1,000 requests are already in flight', async () => {
    const fixture = new PeerFixture()
    const [broker1, broker2] = await fixture.pair()
    const slow = deferred<string>()
    broker2.peers.serve('slow', anyValue, () => slow.promise)
    const responses = Array.from({ length: 1001 }, () =>
      track(broker1.peers.request(2, 'slow', null, 60_000)),
    )
    await fixture.pass(5)
    expect(responses.map(({ value }) => value).filter((value) => value !== 'pending')).toMatchObject([
      { failure: 'overloaded' },
    ])
    slow.resolve('done')
    await fixture.pass(5)
    expect(responses.filter(({ value }) => value === 'done')).toHaveLength(1000)
    broker2.peers.serve('quick', anyValue, async () => 'quick')
    const later = track(broker1.peers.request(2, 'quick', null, 100))
    await fixture.pass(5)
    expect(later.value).toBe('quick')
  })

  test('is not blocked by a flood of another name, or by forwarded requests', async () => {
    const fixture = new PeerFixture()
    const [broker1, broker2] = await fixture.pair()
    const slow = deferred<string>()
    broker2.peers.serve('slow', anyValue, () => slow.promise)
    broker2.peers.serve('machine', anyValue, async (body) => body ?? slow.promise)
    for (let count = 0; count < 1_000; count++) track(broker1.peers.request(2, 'slow', null, 60_000))
    const parked = Array.from({ length: 1_001 }, () =>
      track(broker1.peers.request(2, 'machine', null, 60_000, 'mallory')),
    )
    const responses = [undefined, 'ann'].map((client) =>
      track(broker1.peers.request(2, 'machine', 'ok', 100, client)),
    )
    await fixture.pass(5)
    expect(responses).toEqual([{ value: 'ok' }, { value: 'ok' }])
    expect(parked.filter(({ value }) => value !== 'pending')).toEqual([])
  })

  test.each(['requests', 'responses'])("is forwarded ahead of another client's large %s", async (large) => {
    const fixture = new PeerFixture()
    const [broker1, broker2] = await fixture.pair()
    const bytes = Buffer.alloc(1024 * 1024)
    broker2.peers.serve('machine', anyValue, async (body) => (body === 'list' ? bytes : null))
    const finished: string[] = []
    const sendRequest = (client: string, body: unknown, label = client) =>
      broker1.peers.request(2, 'machine', body, 60_000, client).then(
        () => finished.push(label),
        (error: PeerRequestError) => finished.push(error.failure),
      )
    const flood = Array.from({ length: 20 }, (_, index) => `${index}`)
    for (const label of flood) void sendRequest('mallory', large === 'requests' ? bytes : 'list', label)
    void sendRequest('ann', null)
    for (let steps = 0; finished.length <= flood.length && steps < 500; steps++) await fixture.pass(5)
    expect(finished.filter((label) => label !== 'ann')).toEqual(flood)
    expect(finished.slice(0, 4)).toContain('ann')
  })

  test('travels in parts that other clients can overtake, but not its own client', async () => {
    const fixture = new PeerFixture()
    const [broker1, broker2] = await fixture.pair({ features: [PARTS_FEATURE] })
    const large = Buffer.alloc(2 * 1024 * 1024 + 1, 'abcdefg')
    const handled: string[] = []
    broker2.peers.serve('echo', anyValue, async (body) => {
      handled.push(Buffer.isBuffer(body) ? 'large' : String(body))
      return body
    })
    const response = track(broker1.peers.request(2, 'echo', large, 60_000, 'bob'))
    for (const client of ['bob', 'ann']) void broker1.peers.request(2, 'echo', client, 60_000, client)
    for (let steps = 0; response.value === 'pending' && steps < 500; steps++) await fixture.pass(5)
    expect(handled).toEqual(['ann', 'large', 'bob'])
    expect(large.equals(response.value as Buffer)).toBe(true)
  })

  test('fails if the request or response exceeds 16 MiB', async () => {
    const fixture = new PeerFixture()
    const [broker1, broker2] = await fixture.pair()
    const large = Buffer.alloc(16 * 1024 * 1024)
    broker2.peers.serve('large', anyValue, async () => large)
    await expect(broker1.peers.request(2, 'large', large, 1000)).rejects.toMatchObject({
      failure: 'too-large',
    })
    const response = track(broker1.peers.request(2, 'large', null, 1000))
    await fixture.pass(5)
    expect(response.value).toMatchObject({ failure: 'too-large' })
  })
})

describe('a non-member broker', () => {
  const join = { host: 'b1', port: PEER_PORT, name: 'join', body: 'please', timeoutMs: 1000 }

  test('can call only non-member handlers', async () => {
    const fixture = new PeerFixture()
    const broker1 = await fixture.start(1)
    const nonMember = await fixture.start(null, { host: 'b7', clusterId: null })
    broker1.peers.serveNonMembers('join', anyValue, async (body, from) => [body, from, 7])
    broker1.peers.serve('secrets', anyValue, () => expect.fail('a non-member reached a members-only handler'))
    const responses = ['join', 'secrets'].map((name) =>
      track(nonMember.peers.requestAsNonMember({ ...join, name })),
    )
    await fixture.pass(20)
    expect(responses.map(({ value }) => value)).toMatchObject([
      ['please', null, 7],
      { failure: 'rejected', rejection: 'unknown-request' },
    ])
    expect(fixture.network.wireCount).toBe(0)
  })

  test('causes no warning by resetting its connection', async () => {
    const fixture = new PeerFixture()
    const broker1 = await fixture.start(1)
    const nonMember = await fixture.start(null, { host: 'b7', clusterId: null })
    broker1.peers.serveNonMembers('join', anyValue, () => new Promise(() => {}))
    track(nonMember.peers.requestAsNonMember(join))
    await fixture.pass(20)
    fixture.network.reset('b1', 'b7')
    await fixture.pass(20)
    expect(broker1.lines).toEqual([])
  })

  test('receives the reason for a failed request', async () => {
    const fixture = new PeerFixture()
    const nonMember = await fixture.start(null, { host: 'b7', clusterId: null })
    const sendRequest = async (): Promise<unknown> => {
      const response = track(nonMember.peers.requestAsNonMember(join))
      await fixture.pass(1010)
      return response.value
    }
    expect(await sendRequest()).toMatchObject({ failure: 'unreachable' })
    const broker1 = await fixture.start(1, { secret: 'hay' })
    expect(await sendRequest()).toMatchObject({ rejection: 'wrong-secret' })
    await broker1.peers.close()
    const broker2 = await fixture.start(1, { host: 'b1' })
    broker2.peers.serveNonMembers('join', anyValue, () => new Promise(() => {}))
    expect(await sendRequest()).toMatchObject({ failure: 'timed-out' })
    fixture.network.block('b1', 'b7')
    expect(await sendRequest()).toMatchObject({ failure: 'unreachable' })
    expect(fixture.network.wireCount).toBeLessThanOrEqual(1)
  })
})

test('a request fails if its response has a malformed body', async () => {
  const connection = { isClosed: false, bufferedBytes: 0, send: () => {} }
  const requests = new PeerRequests(connection as never, new ManualEnvironment(), {} as never, 2)
  const response = requests.request('echo', null, 1_000)
  const truncatedArray = Buffer.of(0x92)
  const frame = { kind: TRANSPORT_FRAME_KINDS.response, fields: [1], bytes: truncatedArray, release() {} }
  expect(() => requests.handleFrame(frame)).toThrow(FrameError)
  requests.close()
  await expect(response).rejects.toMatchObject({ failure: 'lost' })
})
