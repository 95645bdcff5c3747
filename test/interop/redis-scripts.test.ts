import { mkdtemp, readFile, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { hasRedis, startRedis } from '../../bench/systems/rate-limiter-flexible.ts'
import { sha1Hex } from '../../src/extensions/keyspace/lua/script.ts'
import { keyspaceService } from '../../src/extensions/keyspace/service.ts'
import { startTopology } from '../support/brokers/topology.ts'
import { RespSocket } from '../support/clients/resp-socket.ts'

const SCRIPTS = (await readFile(new URL('redis-scripts.txt', import.meta.url), 'latin1')).split('\n')
const WRITE = `return redis.call('set', 'a', 1)`
const SHA = sha1Hex(WRITE)
const SHEBANGS = ['', '#!lua', '#!lua flags=no-writes,allow-stale', '#!lua flags=x', '#!lua x', '#!x']
const COMMANDS = [
  ...SCRIPTS.map((source) => ['EVAL', source, '1', 'key', '5', 'a\0\xff']),
  ...SHEBANGS.flatMap((line) => ['EVAL', 'EVAL_RO'].map((name) => [name, `${line}\n${WRITE}`, '0'])),
  ['SCRIPT', 'LOAD', WRITE],
  ...`EVALSHA ${SHA.toUpperCase()} 0, EVALSHA_RO ${SHA} 0, SCRIPT EXISTS ${SHA} a, SCRIPT FLUSH async,
    EVALSHA ${SHA} 0, EVALSHA a x, EVAL a x, EVAL a -1, EVAL a 1, EVAL #!lua 0, SCRIPT LOAD (, SCRIPT LOAD,
    SCRIPT EXISTS, SCRIPT FLUSH x, SCRIPT KILL, SCRIPT x`
    .split(/,\s+/)
    .map((line) => line.split(' ')),
]

it.skipIf(!(await hasRedis()))(
  'returns the same bytes as Redis for scripts, in RESP2 and RESP3',
  async () => {
    const directory = await mkdtemp(join(tmpdir(), 'millrace-scripts-'))
    onTestFinished(() => rm(directory, { recursive: true }))
    const redis = await startRedis(directory, 'off')
    onTestFinished(async () => void (await redis.stop()))
    const broker = await startTopology({ 'resp.listener': '127.0.0.1:0' }, [keyspaceService.clone()])
    onTestFinished(() => broker.stop())
    for (const protocol of ['2', '3'])
      expect(await repliesOf(broker.respPort!, protocol)).toEqual(await repliesOf(redis.port, protocol))
  },
)

async function repliesOf(port: number, protocol: string): Promise<string[]> {
  const client = await RespSocket.open('127.0.0.1', port)
  onTestFinished(() => client.close())
  await client.call('HELLO', protocol)
  return (await client.pipeline(COMMANDS)).map(({ raw }, index) => `${COMMANDS[index]!.join(' ')} => ${raw}`)
}
