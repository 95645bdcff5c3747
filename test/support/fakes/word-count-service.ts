import { defineRoute } from '../../../src/endpoint/define-route.ts'
import { type HttpResponse, jsonResponse } from '../../../src/endpoint/http-route.ts'
import { object, string } from '../../../src/endpoint/json-schemas.ts'
import type { Rejected } from '../../../src/state-machine/pending-requests.ts'
import type { TypedService } from '../../../src/state-machine/service/define-service.ts'
import { defineService } from '../../../src/state-machine/service/define-service.ts'
import {
  type WordCommand,
  WordCount,
  type WordEvent,
  type WordQuery,
  type WordReply,
  wordCodec,
  wordDigest,
} from './word-count.ts'

const PARAMETERS = { word: string('The word to count.') }
const COMMAND_SCHEMA = {
  anyOf: [
    object('AddWord', { properties: { kind: { const: 'add' }, by: { type: 'number' } } }),
    object('AddWordLater', { properties: { kind: { const: 'later' }, dueMs: { type: 'number' } } }),
  ],
} as const

/**
 * Defines `WordCount` as a broker service that reads the topic `words` and writes each change to `changes`.
 * POST `/words/:word` submits a command, and GET returns the count.
 */
export function wordCountService(
  partitionCount = 2,
): TypedService<WordCommand, WordEvent, WordReply, WordQuery> {
  return defineService<WordCommand, WordEvent, WordReply, WordQuery>({
    name: 'word-count',
    partitionCount,
    codec: wordCodec,
    createMachine: (timerQueue) => new WordCount(timerQueue, 'changes'),
    sources: {
      reads: (topic) => topic === 'words',
      createDigest: (_topic, partitionOf, isFineGrained) => wordDigest(partitionOf, isFineGrained),
      definitionOf: () => ({ owner: undefined, permissions: [] }),
    },
    routes: (port) => [
      defineRoute('POST', '/words/:word', {
        parameters: PARAMETERS,
        requires: 'authentication',
        body: COMMAND_SCHEMA,
        async handle(request) {
          const { word } = request.parameters
          return toResponse(await port.submit(word, { ...request.body, word }, request))
        },
      }),
      defineRoute('GET', '/words/:word', {
        parameters: PARAMETERS,
        requires: 'authentication',
        async handle({ parameters }) {
          const { word } = parameters
          return toResponse(await port.query(word, { word }))
        },
      }),
    ],
  })
}

function toResponse(reply: WordReply | Rejected): HttpResponse {
  return jsonResponse('rejected' in reply ? 503 : 200, reply)
}
