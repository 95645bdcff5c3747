import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { expect, it, onTestFinished } from 'vitest'
import { type Fault, FaultProxy } from '../../test/sdk/fault-proxy.ts'
import { TEMPORARY_FAULTS } from '../../test/sdk/scenarios/temporary-faults.ts'
import { MemoryBroker } from '../../test/support/brokers/memory-broker.ts'
import { runCli } from '../../test/support/clients/run-cli.ts'
import { FakeIo } from '../../test/support/fakes/fake-cli-io.ts'
import { freePorts } from '../../test/support/runtime/free-ports.ts'
import { sized } from '../../test/support/runtime/test-size.ts'
import { advanceUntilSettled, until } from '../../test/support/runtime/wait.ts'
import { ManualEnvironment } from '../base/environment.ts'
import { ConnectionError } from '../kafka-client/client-error.ts'
import type { CliSession } from './common/connection/cli-session.ts'
import { pollPartitions } from './common/reassignments.ts'
import { runCli as runProgram } from './program.ts'

const CUT_EVENT: Fault = { status: 200, body: 'id: 1\ndata: {"name":' }

it.each([
  ['lock watch report', 'data: {"name":"report","holders":[],"waiting":0}\n\n'],
  ['counter watch web home', 'data: {"value":"1"}\n\n'],
  ['limit watch', 'data: {"limits":[]}\n\n'],
  ['erase describe 1 --wait', '{"id":"1","completed_at_ms":null,"pending":[],"copies":[]}'],
  ['archive check', '{"id":"1","done":false}'],
  ['job worker emails --run true', null],
])("%s ends on a broker's rejection, and on no temporary fault", async (line, firstBody) => {
  const broker = createServer((_, response) =>
    response.writeHead(403).end('{"type":"urn:millrace:problem:forbidden","detail":"denied"}'),
  )
  await once(broker.listen(0, '127.0.0.1'), 'listening')
  const proxy = await FaultProxy.open(`http://127.0.0.1:${(broker.address() as AddressInfo).port}`)
  onTestFinished(() => {
    proxy.close()
    broker.close()
  })
  if (firstBody !== null) proxy.failOnce(/./, { status: 200, body: firstBody })
  for (const fault of [...TEMPORARY_FAULTS, CUT_EVENT]) proxy.failOnce(/./, fault)
  const environment = new ManualEnvironment()
  const io = new FakeIo(environment)
  const running = runProgram([...line.split(' '), '--http', proxy.url], io)
  expect(await advanceUntilSettled(environment, running)).toBe(1)
  expect(io.notes.at(-1)).toBe('error: denied')
})

const CONSUMERS = ['--from beginning --group readers', '--from beginning', '--share-group workers']

it.each(sized(CONSUMERS.slice(0, 1), CONSUMERS))(
  'consume %s outlasts an outage of two minutes, but not its topic',
  async (options) => {
    const environment = new ManualEnvironment()
    const clock = { environment, stepMs: 20 }
    const settle = <T>(promise: Promise<T>) => advanceUntilSettled(environment, promise, clock)
    const port = (await freePorts(1))[0]!
    const settings = { listeners: `PLAINTEXT://127.0.0.1:${port}` }
    let broker = await settle(MemoryBroker.start(settings, { environment }))
    onTestFinished(() => settle(broker.stop()))
    const cli = (line: string, ...input: string[]) => settle(runCli(port, line, { environment, input }))
    await cli('topic create orders')
    const io = new FakeIo(environment)
    let hasEnded = false
    const running = runProgram(
      `consume orders ${options} --bootstrap 127.0.0.1:${port}`.split(' '),
      io,
    ).finally(() => {
      hasEnded = true
    })
    const expectDelivery = async (value: string) => {
      while (!hasEnded && !io.outText.includes(value)) await cli('produce orders', value)
      expect(io.outText, io.notes.at(-1)).toContain(value)
    }
    await expectDelivery('before')

    await settle(broker.stop())
    const endMs = environment.monotonicMs() + 120_000
    await until(() => environment.monotonicMs() >= endMs, clock)
    broker = await settle(MemoryBroker.start(settings, { environment, fileSystem: broker.fileSystem }))
    await expectDelivery('after')

    await cli('topic delete orders')
    expect(await settle(running)).toBe(3)
  },
)

it('the wait for a reassignment outlasts an outage until its timeout', async () => {
  const environment = new ManualEnvironment()
  const session = { io: new FakeIo(environment) } as unknown as CliSession
  const outage = new ConnectionError({ host: 'broker', port: 9092 }, 'refused', { sent: false })
  const waiting = pollPartitions(session, 'moving', 20_000, () => Promise.reject(outage))
  await expect(advanceUntilSettled(environment, waiting)).rejects.toBe(outage)
  expect(environment.monotonicMs()).toBeGreaterThan(19_000)
})
