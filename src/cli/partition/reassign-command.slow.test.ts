import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { MemoryBroker } from '../../../test/support/brokers/memory-broker.ts'
import { jsonOf, runCli } from '../../../test/support/clients/run-cli.ts'
import { testDirectory } from '../../../test/support/runtime/test-directory.ts'

const brokers: MemoryBroker[] = []
const cli = (args: string) => runCli(brokers[0]!.port, args)
const writePlanFile = (text: string): string => {
  const path = join(testDirectory(), 'plan.json')
  writeFileSync(path, text)
  return path
}
const replicas = async () =>
  (jsonOf(await cli('partition describe t --json')) as { replicas: number[] }[]).map((one) => one.replicas)

beforeAll(async () => {
  const settings = { 'peer.listener': '127.0.0.1:0', 'auto.leader.rebalance.enable': 'false' }
  const first = await MemoryBroker.start(settings)
  brokers.push(first)
  for (const _ of [2, 3])
    brokers.push(await MemoryBroker.start({ ...settings, 'peer.join': `127.0.0.1:${first.peerPort}` }))
  await cli('cluster health --wait 20s')
  await cli('topic create t --partitions 2 --replication-factor 1')
  await cli('partition move t --to 1 --wait 20s')
})
afterAll(() => Promise.all(brokers.map((broker) => broker.stop())))

it('partition reassign reads and writes the file format of kafka-reassign-partitions.sh', async () => {
  const generated = await cli('partition reassign t --generate --brokers 2,3')
  const plan = writePlanFile(generated.out)
  expect(JSON.parse(generated.out)).toMatchObject({
    version: 1,
    partitions: [{ topic: 't', partition: 0 }, {}],
  })
  expect((await cli(`partition reassign --file ${plan} --verify`)).exitCode).toBe(1)
  const executed = await cli(`partition reassign --file ${plan} --execute --throttle 100MB --wait 20s`)
  expect([executed.exitCode, JSON.parse(executed.out).partitions]).toEqual([
    0,
    [0, 1].map((partition) => ({ topic: 't', partition, replicas: [1] })),
  ])
  expect((await replicas()).flat().sort()).toEqual([2, 3])
  expect(await cli(`partition reassign --file ${plan} --verify`)).toMatchObject({
    exitCode: 0,
    notes: ['reassignment complete: all replicas match the plan'],
  })
  // The output of --execute is a rollback plan.
  await cli(`partition reassign --file ${writePlanFile(executed.out)} --execute --wait 20s`)
  expect(await replicas()).toEqual([[1], [1]])
})

it('partition reassign --cancel reverts a reassignment and removes its throttles', async () => {
  await brokers.pop()!.stop()
  const plan = writePlanFile(
    '{"version":1,"partitions":[{"topic":"t","partition":0,"replicas":[3],"log_dirs":["any"]}]}',
  )
  expect((await cli(`partition reassign --file ${plan} --execute --throttle 1MB`)).exitCode).toBe(0)
  const throttled = await cli('config get topic t --json')
  expect(throttled.out).toContain('0:1')
  expect((await cli(`partition reassign --file ${plan} --verify`)).notes[0]).toBe(
    'reassignment in progress: t [0]',
  )
  expect((await cli(`partition reassign --file ${plan} --cancel`)).notes).toEqual([
    'cancelled the reassignment of t [0]',
  ])
  expect((await cli('config get topic t --json')).out).not.toContain('0:1')
  // Wait for the leader to remove the replica that it was adding.
  await cli('partition move t --wait 20s')
  expect(await replicas()).toEqual([[1], [1]])
})

const planOf = (...moves: (readonly [partition: number, to: number])[]): string =>
  writePlanFile(
    JSON.stringify({
      partitions: moves.map(([partition, to]) => ({ topic: 't', partition, replicas: [to] })),
    }),
  )
const isThrottled = async () => (await cli('config get broker 1 --json')).out.includes('"1000000"')

it('a rejected plan leaves no throttle, and a plan with a duplicate partition is rejected', async () => {
  expect(
    (await cli(`partition reassign --file ${planOf([0, 9])} --execute --throttle 1000000`)).exitCode,
  ).not.toBe(0)
  expect(await isThrottled()).toBe(false)
  expect((await cli(`partition reassign --file ${planOf([0, 2], [0, 1])} --execute`)).exitCode).toBe(2)
})

it('verifying another plan keeps the throttle, and --wait fails if the move is cancelled', async () => {
  const waiting = cli(`partition reassign --file ${planOf([0, 3])} --execute --throttle 1000000 --wait 1m`)
  while ((await cli('partition move --json')).lines.length === 0);
  expect((await cli(`partition reassign --file ${planOf([1, 1])} --verify`)).exitCode).toBe(0)
  expect(await isThrottled()).toBe(true)
  await cli('partition move t:0 --cancel')
  const { exitCode, notes } = await waiting
  expect([exitCode, notes.join()]).toEqual([
    1,
    expect.stringContaining('the replicas of t [0] do not match the plan'),
  ])
  expect(await isThrottled()).toBe(false)
})

it('partition reassign reports an invalid plan file', async () => {
  expect((await cli(`partition reassign --file ${writePlanFile('{')} --execute`)).notes[0]).toMatch(
    /is not valid JSON/,
  )
  expect((await cli(`partition reassign --file ${writePlanFile('{}')} --execute`)).notes[0]).toMatch(
    /"partitions" array is missing/,
  )
  const bad = writePlanFile('{"partitions":[{"topic":"t","partition":0}]}')
  expect((await cli(`partition reassign --file ${bad} --execute`)).notes[0]).toMatch(/entry 1/)
  const other = writePlanFile('{"partitions":[{"topic":"t","partition":7,"replicas":[1]}]}')
  expect((await cli(`partition reassign --file ${other} --execute`)).exitCode).toBe(3)
  expect((await cli(`partition reassign --file ${other}`)).exitCode).toBe(2)
})
