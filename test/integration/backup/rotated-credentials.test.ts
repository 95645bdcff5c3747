import { renameSync, writeFileSync } from 'node:fs'
import { expect, it, onTestFinished, vi } from 'vitest'
import { systemEnvironment } from '../../../src/base/environment.ts'
import { runCli } from '../../../src/cli/program.ts'
import { MemoryBroker } from '../../support/brokers/memory-broker.ts'
import { batchOf, produce } from '../../support/clients/kafka-request-helpers.ts'
import { FakeIo } from '../../support/fakes/fake-cli-io.ts'
import { ImitatedS3Server, stubAwsVariables } from '../../support/fakes/imitated-s3-server.ts'
import { s3Error } from '../../support/fakes/s3-bucket.ts'
import { TIERED } from '../../support/fixtures/archive-fixture.ts'
import { testDirectory } from '../../support/runtime/test-directory.ts'

const WAIT = { timeout: 60_000, interval: 20 }

it('keeps a broker, a schedule and a follower running if the credentials file is renewed late', async () => {
  const server = await ImitatedS3Server.start()
  const directory = testDirectory()
  const path = `${directory}/credentials`
  stubAwsVariables({
    AWS_ACCESS_KEY_ID: undefined,
    AWS_SECRET_ACCESS_KEY: undefined,
    AWS_SHARED_CREDENTIALS_FILE: path,
  })
  const renew = (token: string) => {
    writeFileSync(
      `${path}.new`,
      `[default]\naws_access_key_id=a\naws_secret_access_key=b\naws_session_token=${token}\n`,
    )
    renameSync(`${path}.new`, path)
  }
  renew('first')
  const broker = await MemoryBroker.start({
    'http.listener': '127.0.0.1:0',
    'remote.storage.url': server.url('archive'),
    'log.retention.check.interval.ms': '50',
  })
  onTestFinished(() => broker.stop())
  const client = await broker.connect()
  await broker.createTopic(client, 't', TIERED)
  const start = (line: string) => {
    const io = new FakeIo(systemEnvironment)
    const exited = runCli(`backup ${line} --bootstrap 127.0.0.1:${broker.port}`.split(' '), io)
    onTestFinished(async () => {
      io.interrupt()
      await exited
    })
    return (text: string | RegExp) => vi.waitFor(() => expect(io.notes.join('\n')).toMatch(text), WAIT)
  }
  const repository = server.url('repository')
  const untilScheduleLogs = start(`schedule ${repository} --every 1s --http ${new URL(broker.httpUrl).host}`)
  await untilScheduleLogs('created backup 1')
  const untilFollowerLogs = start(`restore ${repository} --follow --data ${directory}/standby`)
  await untilFollowerLogs('applied backup')

  server.intercept = ({ headers }) =>
    headers['x-amz-security-token'] === 'second' ? undefined : s3Error(400, 'ExpiredToken')
  await Promise.all([untilScheduleLogs('ExpiredToken'), untilFollowerLogs('ExpiredToken')])
  await produce(client, 't', batchOf(['new record']))
  renew('second')

  await untilScheduleLogs(/ExpiredToken.*created backup/s)
  await untilFollowerLogs(/ExpiredToken.*applied backup/s)
  const isArchived = () =>
    server.bucket.keys('archive/').some((key) => server.bucket.objects.get(key)!.bytes.includes('new record'))
  await vi.waitFor(() => expect(isArchived()).toBe(true), WAIT)
})
