import { once } from 'node:events'
import { existsSync, readFileSync, renameSync, rmSync } from 'node:fs'
import { type AddressInfo, connect, createServer } from 'node:net'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import {
  checkProcessCount,
  requiredProcessCount,
} from '../../../src/cli/start/supervisor/process-directories.ts'
import { nodeFileSystem } from '../../../src/storage/files/node-file-system.ts'
import { RespSocket } from '../../support/clients/resp-socket.ts'
import { runCli } from '../../support/clients/run-cli.ts'
import { runUnchecked } from '../../support/runtime/child-process.ts'
import { testDirectory } from '../../support/runtime/test-directory.ts'
import { LAUNCHER, readyHost, spawnLocalHost } from './host.ts'

const PATIENTLY = { timeout: 60_000, interval: 100 }

/** Whether a process exists, and is not just waiting for its parent to collect it. */
function isRunning(pid: number): boolean {
  try {
    return !readFileSync(`/proc/${pid}/stat`, 'utf8').includes(') Z ')
  } catch {
    return false
  }
}

async function succeed(port: number, command: string, input: string[] = []): Promise<string[]> {
  const { exitCode, notes, lines } = await runCli(port, command, { input })
  expect(exitCode, notes.join('\n')).toBe(0)
  return lines
}

it('shares its addresses, restarts a dead process, and survives being killed', async () => {
  const directory = join(testDirectory(), 'data')
  const host = await readyHost(spawnLocalHost(directory, 2))
  const [first, second] = host.processes
  const get = (path: string) => fetch(`http://127.0.0.1:${host.http.port}${path}`)

  const brokers = (await succeed(host.port, 'broker list')).join('\n')
  for (const { listeners } of host.processes) expect(brokers).toContain(`:${listeners[0]!.port}`)
  const redis = await Promise.all([0, 1].map(() => RespSocket.open('127.0.0.1', host.resp.port)))
  const infos = JSON.stringify(await Promise.all(redis.map((socket) => socket.call('INFO', 'server'))))
  for (const { resp } of host.processes) expect(infos).toContain(`tcp_port:${resp!.port}`)
  for (const socket of redis) socket.close()
  expect(await (await get('/metrics')).text()).toContain(
    'millrace_ready{process="0"} 1\nmillrace_ready{process="1"} 1\n',
  )
  await succeed(host.port, 'topic create orders --partitions 4')
  await succeed(host.port, 'produce orders', ['kept\n'])

  const rival = await spawnLocalHost(directory, 2).exited
  expect(rival.code).toBe(1)
  expect(rival.stderr).toContain(`is in use by process ${host.child.process.pid}`)

  // One of these connections is on its way to the paused process when that dies.
  process.kill(second!.pid, 'SIGSTOP')
  const sockets = [0, 1].map(() => connect(host.resp.port, '127.0.0.1').on('error', () => {}))
  const ends = sockets.map((socket) => new Promise((resolve) => socket.on('close', resolve).resume()))
  for (const socket of sockets) socket.write('QUIT\r\n')
  await Promise.race(ends)
  process.kill(second!.pid, 'SIGKILL')
  await Promise.all(ends)
  const { restarted } = JSON.parse(await host.child.nextLine())
  expect(restarted).toMatchObject({ index: 1, node_id: second!.node_id })
  expect((await get('/health/ready')).status).toBe(200)

  // Both get new peer ports, so process 1 must wait for that of process 0.
  for (const { pid } of [first!, restarted]) process.kill(pid, 'SIGKILL')
  const lines = [await host.child.nextLine(), await host.child.nextLine()]
  const pids: number[] = lines.map((line) => JSON.parse(line).restarted.pid)

  await host.child.kill('SIGKILL')
  const next = await readyHost(spawnLocalHost(directory, 2))
  expect(pids.filter(isRunning)).toEqual([])
  expect(await succeed(next.port, 'consume orders --from beginning --count 1')).toEqual(['kept'])
  expect((await next.child.kill('SIGTERM')).code).toBe(0)
  expect(next.processes.map(({ pid }) => pid).filter(isRunning)).toEqual([])
})

it("grows a single broker's directory, and shrinks it only after a drain", async () => {
  const directory = join(testDirectory(), 'data')
  const single = await readyHost(spawnLocalHost(directory, 1))
  await succeed(single.port, 'topic create orders --partitions 4')
  await succeed(single.port, 'produce orders', ['kept\n'])
  await single.child.kill()

  const grown = await readyHost(spawnLocalHost(directory, 2))
  await succeed(grown.port, 'topic create later --partitions 4')
  await succeed(grown.port, 'produce later --partition 0', ['a\n'])
  await succeed(grown.port, 'produce later --partition 1', ['b\n'])
  await grown.child.kill()
  expect(grown.child.stderr).not.toContain('service.partitions')
  const check = await runUnchecked(process.execPath, [LAUNCHER, 'log', 'check', directory])
  expect([check.code, check.stderr]).toEqual([0, expect.stringContaining(`${directory}/processes/1`)])
  const tooFew = await spawnLocalHost(directory, 1).exited
  expect([tooFew.code, tooFew.stderr]).toEqual([2, expect.stringContaining('pass --processes 2')])
  for (const args of [[`${directory}/processes/1/`], [directory, '--lost-brokers', '1']]) {
    const { code, stderr } = await runUnchecked(process.execPath, [
      LAUNCHER,
      'unsafe-recover',
      ...args,
      '--yes',
    ])
    expect([code, stderr]).toEqual([2, expect.stringContaining('--lost-brokers')])
  }
  renameSync(`${directory}/processes`, `${directory}.unmounted`)
  for (const count of [1, 2]) {
    const { code, stderr } = await spawnLocalHost(directory, count).exited
    expect([code, stderr]).toEqual([2, expect.stringContaining('processes/1 is missing or empty')])
  }
  rmSync(`${directory}/processes`, { recursive: true })
  renameSync(`${directory}.unmounted`, `${directory}/processes`)

  const draining = await readyHost(spawnLocalHost(directory, 2))
  const first = await runCli(draining.port, `broker decommission ${draining.processes[0]!.node_id}`)
  expect([first.exitCode, first.notes.join()]).toEqual([1, expect.stringContaining('not the last process')])
  await succeed(draining.port, `broker decommission ${draining.processes[1]!.node_id} --wait 1m`)
  // The broker deletes its replicas shortly after the command returns.
  await expect.poll(() => requiredProcessCount(nodeFileSystem, directory, 1), PATIENTLY).toBe(1)
  await draining.child.kill()
  await checkProcessCount(nodeFileSystem, directory, 1)
  renameSync(`${directory}/processes/1`, `${directory}.removed`)
  await expect(checkProcessCount(nodeFileSystem, directory, 2)).rejects.toThrow('missing or empty')
  const shrunk = await readyHost(spawnLocalHost(directory, 1))
  expect(await succeed(shrunk.port, 'consume orders --from beginning --count 1')).toEqual(['kept'])
  expect((await succeed(shrunk.port, 'consume later --from beginning --count 2')).sort()).toEqual(['a', 'b'])
})

it('reports a port in use before it creates a broker', async () => {
  const server = createServer().listen(0, '127.0.0.1')
  await once(server, 'listening')
  const address = `127.0.0.1:${(server.address() as AddressInfo).port}`
  const directory = testDirectory()
  const { code, stderr } = await spawnLocalHost(directory, 2, '--peer', address).exited
  server.close()
  expect([code, stderr]).toEqual([1, expect.stringMatching(/PEER needs the ports .* is already in use/)])
  expect(existsSync(join(directory, 'meta.properties'))).toBe(false)
})

it('reports one error if a process cannot start', async () => {
  const foreignAddress = ['--peer', '192.0.2.1:0', '--insecure']
  const portal = ['--set', 'webhook.portal.listener=:0']
  const { code, stderr } = await spawnLocalHost(testDirectory(), 2, ...foreignAddress, ...portal).exited
  expect(code).toBe(1)
  expect(stderr.match(/process 0: .* is not an address of this machine/g)).toHaveLength(1)
  expect(stderr).toContain('webhook portal links use unencrypted HTTP')
})

it('leaves no orphans if it is killed while its processes wait for a cluster', async () => {
  const child = spawnLocalHost(testDirectory(), 2, '--join', '127.0.0.1:1')
  await child.waitFor('stderr', /serving HTTP/)
  const { pid } = child.process
  const pids = readFileSync(`/proc/${pid}/task/${pid}/children`, 'utf8').trim().split(' ').map(Number)
  expect(pids).toHaveLength(2)
  await child.kill('SIGKILL')
  await expect.poll(() => pids.filter(isRunning), PATIENTLY).toEqual([])
})
