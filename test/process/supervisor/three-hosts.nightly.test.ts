import { readFileSync } from 'node:fs'
import { request } from 'node:https'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { brokerFileName } from '../../../src/cli/security/secure-broker-config.ts'
import { run } from '../../support/runtime/child-process.ts'
import { freePorts } from '../../support/runtime/free-ports.ts'
import { testDirectory } from '../../support/runtime/test-directory.ts'
import { LAUNCHER, readyHost, spawnHost } from './host.ts'

const HOSTS = ['127.0.0.2', '127.0.0.3', '127.0.0.4']

it('three secured hosts form a cluster, lose one host, restart, and restore a backup', async () => {
  const directory = testDirectory()
  const security = join(directory, 'security')
  const [kafka, , , http, , , peer] = await freePorts(8)
  const millrace = async (line: string, input = '') => {
    const environment = {
      MILLRACE_COMMAND_CONFIG: join(security, 'kcat.conf'),
      MILLRACE_BOOTSTRAP: `${HOSTS[2]}:${kafka}`,
      MILLRACE_HTTP: `https://${HOSTS[2]}:${http}`,
    }
    return (
      await run(process.execPath, [LAUNCHER, ...line.split(' ')], { environment, input, timeoutMs: 150_000 })
    ).stdout
  }
  for (const [index, host] of HOSTS.entries())
    await run(process.execPath, [
      LAUNCHER,
      'security',
      'init',
      '--dir',
      security,
      '--broker',
      `${index + 1}`,
      '--host',
      host,
    ])
  const start = (
    index: number,
    name = 'data',
    seed = index === 0 ? [] : ['--join', `${HOSTS[0]}:${peer}`],
  ) => {
    const host = HOSTS[index]!
    const listener = `SASL_SSL://${host}:${kafka}`
    const args = [
      `--config ${join(security, brokerFileName(index + 1, 'properties'))} --data ${directory}/${name}-${index}`,
      `--processes 2 --http ${host}:${http} --peer ${host}:${peer} --set peer.advertised.listener=${host}:${peer}`,
      `--set listeners=${listener} --set advertised.listeners=${listener}`,
    ]
    return readyHost(spawnHost([...args.join(' ').split(' '), ...seed]))
  }
  const startAll = async () => (await Promise.all([2, 1, 0].map((index) => start(index)))).reverse()

  const hosts = await startAll()
  expect(hosts.map(({ processes }) => processes.map(({ node_id }) => node_id))).toEqual([
    [1, 1001],
    [2, 1002],
    [3, 1003],
  ])
  await millrace('topic create orders --partitions 6')
  await millrace('produce orders', 'first\n')
  await millrace('cluster health --brokers 6 --wait 2m')

  // Each request has its own connection, so the two processes take turns.
  const status = (method: string, path: string, headers: Record<string, string>) =>
    new Promise<{ code: number | undefined; cookie: string }>((resolve, reject) => {
      const ca = readFileSync(join(security, 'ca.pem'))
      request({ host: HOSTS[2]!, port: http!, method, path, headers, ca, agent: false }, (response) => {
        const cookie = response.resume().headers['set-cookie']?.[0]?.split(';')[0] ?? ''
        resolve({ code: response.statusCode, cookie })
      })
        .on('error', reject)
        .end()
    })
  const [, password] = /^sasl.password=(.*)$/m.exec(readFileSync(join(security, 'kcat.conf'), 'utf8'))!
  const { cookie } = await status('POST', '/v1/sessions', {
    authorization: `Basic ${btoa(`admin:${password}`)}`,
  })
  const session = { cookie, 'millrace-console': '1' }
  for (const headers of [session, session]) expect((await status('GET', '/metrics', headers)).code).toBe(200)
  expect((await status('GET', '/metrics', {})).code).toBe(401)

  expect((await hosts[0]!.child.kill()).code).toBe(0)
  await millrace('produce orders', 'second\n')
  await Promise.all(hosts.map(({ child }) => child.kill('SIGKILL')))
  const restarted = await startAll()
  await millrace('cluster health --brokers 6 --wait 2m')
  await millrace(`backup create ${directory}/backups`)
  for (const { code } of await Promise.all(restarted.map(({ child }) => child.kill()))) expect(code).toBe(0)

  await millrace(`backup restore ${directory}/backups --data ${directory}/restored-0`)
  await start(0, 'restored')
  const records = await millrace(`consume orders --from beginning --count 2 --bootstrap ${HOSTS[0]}:${kafka}`)
  expect(records.trim().split('\n').sort()).toEqual(['first', 'second'])
})
