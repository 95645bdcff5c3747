import { describe, expect, test } from 'vitest'
import { PEER_PORT, PeerRig } from '../../../test/support/peer-rig.ts'
import { manual } from '../../../test/support/turns.ts'
import { PeerRequestError, RequestRefusal } from './peer-requests.ts'
import { anything, whole } from './shapes.ts'

/** The outcome of a promise that is to be settled by now. */
function outcome(promise: Promise<unknown>): { value: unknown } {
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
  test('is answered by its handler, which is told who asks', async () => {
    const rig = new PeerRig()
    const [one, two] = await rig.pair()
    one.peers.serve('echo', anything, async (body, from) => ({ body, from }))
    const body = { texts: ['a', 'ü'], bytes: Buffer.from([1, 2]), none: null, large: 2 ** 50 }
    const answer = outcome(two.peers.request(1, 'echo', body, 100))
    await rig.pass(5)
    expect(answer.value).toEqual({ body, from: 2 })
  })

  test('does not wait for the ones before it', async () => {
    const rig = new PeerRig()
    const [one, two] = await rig.pair()
    const slow = manual<string>()
    two.peers.serve('slow', anything, () => slow.promise)
    two.peers.serve('quick', anything, async () => 'quick')
    const answers = ['slow', 'quick'].map((name) => outcome(one.peers.request(2, name, null, 1000)))
    await rig.pass(5)
    expect(answers.map(({ value }) => value)).toEqual(['pending', 'quick'])
    slow.resolve('slow')
    await rig.pass(5)
    expect(answers[0]!.value).toBe('slow')
  })

  test('fails at once where there is no connection', async () => {
    const rig = new PeerRig()
    const one = await rig.start(1)
    const answer = one.peers.request(2, 'echo', null, 1000)
    await expect(answer).rejects.toMatchObject({ name: 'PeerRequestError', failure: 'unreachable' })
  })

  test('fails at once when the connection is lost, and its answer has nowhere to go', async () => {
    const rig = new PeerRig()
    const [one, two] = await rig.pair()
    const slow = manual<string>()
    two.peers.serve('slow', anything, () => slow.promise)
    const answer = outcome(one.peers.request(2, 'slow', null, 60_000))
    await rig.pass(5)
    rig.network.reset('b1', 'b2')
    await rig.pass(1)
    expect(answer.value).toMatchObject({ failure: 'lost' })
    await rig.pass(100)
    slow.resolve('late')
    await rig.pass(5)
    expect([one.events, two.events]).toEqual([
      ['+2', '-2', '+2'],
      ['+1', '-1', '+1'],
    ])
  })

  test('tells its handler when the connection is lost, unless it wants to hear no more', async () => {
    const rig = new PeerRig()
    const [one, two] = await rig.pair()
    const heard: unknown[] = []
    two.peers.serve('slow', anything, (body, _, connection) => {
      const unsubscribe = connection.onClose(() => heard.push(body))
      if (body === 'deaf') unsubscribe()
      return new Promise(() => {})
    })
    const answers = ['a', 'deaf', 'b'].map((body) => outcome(one.peers.request(2, 'slow', body, 60_000)))
    await rig.pass(5)
    expect(heard).toEqual([])
    rig.network.reset('b1', 'b2')
    await rig.pass(5)
    expect(heard).toEqual(['a', 'b'])
    expect(answers.map(({ value }) => value)).toMatchObject(answers.map(() => ({ failure: 'lost' })))
  })

  test('fails after its time, and a late answer is dropped', async () => {
    const rig = new PeerRig()
    const [one, two] = await rig.pair()
    const slow = manual<string>()
    two.peers.serve('slow', anything, () => slow.promise)
    const answer = outcome(one.peers.request(2, 'slow', null, 300))
    await rig.pass(290)
    expect(answer.value).toBe('pending')
    await rig.pass(20)
    expect(answer.value).toMatchObject({ failure: 'timed-out' })
    slow.resolve('late')
    await rig.pass(10)
    expect(one.peers.isConnected(2)).toBe(true)
  })

  test('fails by the name and message of the handler that refuses it', async () => {
    const rig = new PeerRig()
    const [one, two] = await rig.pair()
    two.peers.serve('lead', anything, () => Promise.reject(new RequestRefusal('not-leader', 'node 3 leads')))
    const answers = ['lead', 'what?'].map((name) => outcome(one.peers.request(2, name, null, 1000)))
    await rig.pass(5)
    expect(answers[0]!.value).toBeInstanceOf(PeerRequestError)
    expect(answers.map(({ value }) => value)).toMatchObject([
      { failure: 'refused', refusal: 'not-leader', message: 'node 3 leads' },
      { failure: 'refused', refusal: 'unknown-request' },
    ])
  })

  test('fails where its handler has a fault, of which that broker logs the stack', async () => {
    const rig = new PeerRig()
    const [one, two] = await rig.pair()
    two.peers.serve('broken', anything, async (body) => (body as string[]).join())
    const answer = outcome(one.peers.request(2, 'broken', null, 1000))
    await rig.pass(5)
    expect(answer.value).toMatchObject({ failure: 'refused', refusal: 'fault' })
    expect(two.lines.filter((line) => line.includes('ERROR') && line.includes('stack='))).toHaveLength(1)
    expect(one.peers.isConnected(2)).toBe(true)
  })

  test('is refused where it does not look like one: its handler never sees it', async () => {
    const rig = new PeerRig()
    const [one, two] = await rig.pair()
    two.peers.serve('double', whole(0), async (count) => 2 * count)
    const answers = [outcome(one.peers.request(2, 'double', 'two', 1000))]
    answers.push(outcome(one.peers.request(2, 'double', 2, 1000)))
    await rig.pass(5)
    expect(answers[0]!.value).toMatchObject({ failure: 'refused', refusal: 'invalid-request' })
    expect(answers[1]!.value).toBe(4)
    expect(two.lines.filter((line) => line.includes('ERROR'))).toEqual([])
  })

  test('is one of 1,000 at most', async () => {
    const rig = new PeerRig()
    const [one, two] = await rig.pair()
    const slow = manual<string>()
    two.peers.serve('slow', anything, () => slow.promise)
    const answers = Array.from({ length: 1001 }, () => outcome(one.peers.request(2, 'slow', null, 60_000)))
    await rig.pass(5)
    expect(answers.map(({ value }) => value).filter((value) => value !== 'pending')).toMatchObject([
      { failure: 'overloaded' },
    ])
    slow.resolve('done')
    await rig.pass(5)
    expect(answers.filter(({ value }) => value === 'done')).toHaveLength(1000)
    two.peers.serve('quick', anything, async () => 'quick')
    const later = outcome(one.peers.request(2, 'quick', null, 100))
    await rig.pass(5)
    expect(later.value).toBe('quick')
  })

  test('is not blocked by a flood of another name, or by forwarded requests', async () => {
    const rig = new PeerRig()
    const [one, two] = await rig.pair()
    const slow = manual<string>()
    two.peers.serve('slow', anything, () => slow.promise)
    two.peers.serve('machine', anything, async (body) => body ?? slow.promise)
    for (let count = 0; count < 1_000; count++) outcome(one.peers.request(2, 'slow', null, 60_000))
    const parked = Array.from({ length: 1_001 }, () =>
      outcome(one.peers.request(2, 'machine', null, 60_000, 'mallory')),
    )
    const answers = [undefined, 'ann'].map((client) =>
      outcome(one.peers.request(2, 'machine', 'ok', 100, client)),
    )
    await rig.pass(5)
    expect(answers).toEqual([{ value: 'ok' }, { value: 'ok' }])
    expect(parked.filter(({ value }) => value !== 'pending')).toEqual([])
  })

  test.each(['requests', 'responses'])("is forwarded ahead of another client's large %s", async (large) => {
    const rig = new PeerRig()
    const [one, two] = await rig.pair()
    const bytes = Buffer.alloc(1024 * 1024)
    two.peers.serve('machine', anything, async (body) => (body === 'list' ? bytes : null))
    const finished: string[] = []
    const ask = (client: string, body: unknown, label = client) =>
      one.peers.request(2, 'machine', body, 60_000, client).then(
        () => finished.push(label),
        (error: PeerRequestError) => finished.push(error.failure),
      )
    const flood = Array.from({ length: 20 }, (_, index) => `${index}`)
    for (const label of flood) void ask('mallory', large === 'requests' ? bytes : 'list', label)
    void ask('ann', null)
    for (let steps = 0; finished.length <= flood.length && steps < 500; steps++) await rig.pass(5)
    expect(finished.filter((label) => label !== 'ann')).toEqual(flood)
    expect(finished.slice(0, 4)).toContain('ann')
  })

  test('has at most 16 MiB, and so has its answer', async () => {
    const rig = new PeerRig()
    const [one, two] = await rig.pair()
    const large = Buffer.alloc(16 * 1024 * 1024)
    two.peers.serve('large', anything, async () => large)
    await expect(one.peers.request(2, 'large', large, 1000)).rejects.toMatchObject({ failure: 'too-large' })
    const answer = outcome(one.peers.request(2, 'large', null, 1000))
    await rig.pass(5)
    expect(answer.value).toMatchObject({ failure: 'too-large' })
  })
})

describe('a guest', () => {
  const join = { host: 'b1', port: PEER_PORT, name: 'join', body: 'please', timeoutMs: 1000 }

  test('is answered by handlers for guests only, becomes a member and meets the others', async () => {
    const rig = new PeerRig()
    const one = await rig.start(1)
    const guest = await rig.start(null, { host: 'b7', clusterId: null })
    one.peers.serveGuests('join', anything, async (body, from) => [body, from, 7])
    one.peers.serve('secrets', anything, () => expect.fail('no guest may ask for that'))
    const answers = ['join', 'secrets'].map((name) => outcome(guest.peers.requestAsGuest({ ...join, name })))
    await rig.pass(20)
    expect(answers.map(({ value }) => value)).toMatchObject([
      ['please', null, 7],
      { failure: 'refused', refusal: 'unknown-request' },
    ])
    expect(rig.network.wireCount).toBe(0)
    guest.peers.join('meadow', 7)
    guest.peers.meet(1, 'b1', PEER_PORT)
    await rig.pass(20)
    expect(one.events).toEqual(['+7'])
  })

  test('hears why it gets no answer', async () => {
    const rig = new PeerRig()
    const guest = await rig.start(null, { host: 'b7', clusterId: null })
    const ask = async (): Promise<unknown> => {
      const answer = outcome(guest.peers.requestAsGuest(join))
      await rig.pass(1010)
      return answer.value
    }
    expect(await ask()).toMatchObject({ failure: 'unreachable' })
    const one = await rig.start(1, { secret: 'hay' })
    expect(await ask()).toMatchObject({ refusal: 'wrong-secret' })
    await one.peers.close()
    const two = await rig.start(1, { host: 'b1' })
    two.peers.serveGuests('join', anything, () => new Promise(() => {}))
    expect(await ask()).toMatchObject({ failure: 'timed-out' })
    rig.network.cut('b1', 'b7')
    expect(await ask()).toMatchObject({ failure: 'unreachable' })
    expect(rig.network.wireCount).toBeLessThanOrEqual(1)
  })
})
