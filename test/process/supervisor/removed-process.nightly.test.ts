import { expect, it } from 'vitest'
import { runCli } from '../../support/clients/run-cli.ts'
import { testDirectory } from '../../support/runtime/test-directory.ts'
import { readyHost, spawnLocalHost } from './host.ts'

const WAIT_MS = 90_000

async function succeed(port: number, command: string, input: string[] = []): Promise<string[]> {
  const { exitCode, notes, lines } = await runCli(port, command, { input })
  expect(exitCode, notes.join('\n')).toBe(0)
  return lines
}

it.for([0, 2])(
  'a host serves and restarts after the cluster has removed process %i',
  { timeout: 400_000 },
  async (index) => {
    const directory = testDirectory()
    const start = (count: number) =>
      readyHost(spawnLocalHost(directory, count, '--set', 'broker.session.timeout.ms=3000'))
    let host = await start(3)
    await succeed(host.port, 'topic create orders --partitions 3')
    for (const partition of [0, 1, 2])
      await succeed(host.port, `produce orders --partition ${partition}`, ['kept\n'])
    const expectServing = async () => {
      const get = (path: string) => fetch(`http://127.0.0.1:${host.http.port}${path}`)
      await expect.poll(async () => (await get('/health/caught-up')).status, { timeout: WAIT_MS }).toBe(200)
      expect(await (await get('/metrics')).text()).not.toContain(`process="${index}"`)
      expect(await succeed(host.port, 'consume orders --exit-at-end')).toEqual(['kept', 'kept', 'kept'])
    }

    // The config bypasses the CLI's check of the order, as does cancelling the decommission of a later process.
    const { node_id: nodeId, pid } = host.processes[index]!
    await succeed(host.port, `broker drain ${nodeId} --wait 1m`)
    await succeed(host.port, `config set broker all leaving.brokers=${nodeId}`)
    const isVoter = async () =>
      JSON.parse((await succeed(host.port, `broker describe ${nodeId} --json`))[0]!).voter
    await expect.poll(isVoter, { timeout: WAIT_MS }).toBe(false)
    process.kill(pid, 'SIGSTOP')
    await host.child
      .waitFor('stderr', /broker left the cluster/, WAIT_MS)
      .finally(() => process.kill(pid, 'SIGCONT'))
    await expectServing()

    expect((await host.child.kill()).code).toBe(0)
    host = await start(4)
    await expectServing()
    await succeed(host.port, 'cluster health --brokers 3 --wait 1m')
  },
)
