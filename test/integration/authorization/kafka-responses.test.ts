import { expect, test } from 'vitest'
import { capturedText } from '../../support/data/captured-file-reader.ts'
import { startAclBroker } from './acl-broker.ts'
import { AuthorizationSurvey } from './kafka-api-acl-matrix.ts'

test('responds like Kafka to a user with limited permissions, in every version of every API', async () => {
  const broker = await startAclBroker()
  const survey = await AuthorizationSurvey.start(broker.port)
  const responses: string[] = []
  for await (const line of survey.lines()) responses.push(line)
  survey.close()
  await broker.stop()
  expect(responses.sort()).toEqual(capturedText('refusals').sort())
})
