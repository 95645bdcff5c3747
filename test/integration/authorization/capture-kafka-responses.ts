import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { packageRoot } from '../../support/runtime/package-root.ts'
import { AuthorizationSurvey } from './kafka-api-acl-matrix.ts'

/*
 * Records the responses of a real Kafka broker for `kafka-responses.test.ts`:
 *
 *     node dist/test/integration/authorization/capture-kafka-responses.js PORT
 *
 * The port must use SASL_PLAINTEXT with two PLAIN users: the super user `admin`, and `bob`, who has no ACLs.
 * Each password is `NAME-secret`.
 */
const survey = await AuthorizationSurvey.start(Number(process.argv[2]))
const lines = [
  '# What Kafka 4.3.1 answers to who has few rights: see test/integration/authorization/capture-kafka-responses.ts.',
]
for await (const line of survey.lines()) lines.push(line)
survey.close()
writeFileSync(join(packageRoot, 'test/support/captured', 'refusals.txt'), `${lines.join('\n')}\n`)
console.log(`captured ${lines.length - 1} responses`)
