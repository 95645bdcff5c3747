import { afterEach, expect, it, vi } from 'vitest'
import { WaitingRoomRig } from '../../../../test/support/waiting-rooms.ts'
import { MACHINE_KEYS } from '../counter-name.ts'
import { counters } from '../system.ts'

let rig: WaitingRoomRig
afterEach(() => {
  vi.restoreAllMocks()
  return rig.stop()
})

it.each(['keeps running', 'restarts'])(
  'settings that got a 503 reach every partition when the broker %s',
  async (how) => {
    const system = counters.another()
    const { port } = system
    rig = await WaitingRoomRig.start({}, system)
    const change = async (method: string, namespace: string, body?: object) => {
      const sent = body && { headers: { 'content-type': 'application/json' }, body: JSON.stringify(body) }
      const url = `${rig.broker.httpUrl}/v1/counter-namespaces/${namespace}`
      return (await rig.done(fetch(url, { method, ...sent }))).status
    }
    const submit = port.submit.bind(port)
    const stored = (namespace: string) =>
      Promise.all(
        MACHINE_KEYS.map(async (key) => {
          const reply = await rig.done(submit(key, { kind: 'settings', namespace }))
          return (reply as { settings: { before: { given: object } | null } }).settings.before?.given ?? null
        }),
      )
    expect(await change('PUT', 'deleted', { ttl: '1h' })).toBe(201)
    await rig.pass(1_000)
    const outage = vi
      .spyOn(port, 'submit')
      .mockImplementation((key, ...rest) =>
        key === '2' ? Promise.resolve({ refused: 'not-leader' }) : submit(key, ...rest),
      )
    expect(await change('PUT', 'added', { ttl: '2h' })).toBe(503)
    expect(await change('DELETE', 'deleted')).toBe(503)
    await rig.pass(2_000)
    expect((await stored('added'))[2]).toBeNull()
    if (how === 'restarts') await rig.restart()
    outage.mockRestore()
    await rig.pass(2_000)
    expect(await stored('added')).toEqual(Array(4).fill({ ttl: '2h' }))
    await rig.done(submit('2', { kind: 'adopt', namespace: 'deleted', given: { ttl: '1h' }, revision: 1 }))
    expect(await stored('deleted')).toEqual(Array(4).fill(null))
  },
)
