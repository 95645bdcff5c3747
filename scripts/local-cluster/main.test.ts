import { afterAll, beforeAll, expect, it } from 'vitest'
import { type Child, outcomeOf, startChild } from '../../test/support/child.ts'
import { builtFile } from '../../test/support/package-root.ts'
import { sayTo } from '../../test/support/say.ts'

const program = (...words: string[]): string[] => [builtFile('scripts/local-cluster/main.js'), ...words]

let cluster: Child
let port: string

beforeAll(async () => {
  const ready = { pattern: /bootstrap +127\.0\.0\.1:(\d+)/, withinMs: 60_000 }
  const { child, said } = await startChild(process.execPath, program('3', '--port', '0'), ready)
  cluster = child
  port = said[1]!
}, 60_000)

afterAll(async () => {
  await cluster.kill('SIGTERM')
}, 30_000)

it('each broker of it serves HTTP, and rate limits that are those of all', async () => {
  const [, ...addresses] = await cluster.waitFor('stdout', /HTTP +(\S+),(\S+),(\S+)\n/)
  const [first, ...others] = addresses.map((address) => `http://${address}/v1/limits`)
  const body = JSON.stringify({ limit: 1, window: '1h' })
  await fetch(`${first}/own`, { method: 'PUT', headers: { 'content-type': 'application/json' }, body })
  for (const other of others) expect(await (await fetch(`${other}/own`)).json()).toMatchObject({ limit: 1 })
})

const fromElsewhere = (...words: string[]) => outcomeOf(process.execPath, program(...words, '--port', port))

it('a cluster in one command is killed, paused, cut and healed, at its prompt and from elsewhere', async () => {
  expect((await sayTo(Number(port), 'cluster describe')).out).toContain('controller')
  cluster.say('kill 2')
  await cluster.waitFor('stdout', /broker 2 was killed/)
  expect((await fromElsewhere('pause', '3')).stdout).toBe('broker 3 is paused\n')
  expect((await fromElsewhere('disconnect', '1', '3')).stdout).toBe('disconnected: 1 - 3\n')
  const { stdout } = await fromElsewhere('status')
  expect(stdout).toMatch(
    /broker 1 .* running .*\nbroker 2 .* killed .*\nbroker 3 .* paused .*\ndisconnected: 1 - 3\n/,
  )
  expect(await fromElsewhere('pause', '2')).toMatchObject({ code: 1, stderr: 'broker 2 is not running\n' })
  expect(await fromElsewhere('pause', '7')).toMatchObject({ code: 1 })
  expect(await fromElsewhere('pause')).toMatchObject({ code: 2 })
  for (const line of ['resume 3', 'reconnect', 'restart 2']) cluster.say(line)
  await cluster.waitFor('stdout', /broker 3 has resumed\nno network partitions\nbroker 2 is ready/)
}, 60_000)
