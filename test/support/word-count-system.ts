import { type HttpAnswer, jsonAnswer } from '../../src/base/http-route.ts'
import type { Refused } from '../../src/machine/answers.ts'
import { defineSystem, type System, type SystemPort } from '../../src/machine/system/system.ts'
import {
  type WordCommand,
  WordCount,
  type WordEvent,
  type WordQuery,
  type WordReply,
  wordCodec,
} from './word-count.ts'

/**
 * WordCount as a system of a broker: reads the topic `words`, and tells of each change in `changes`. Over HTTP `/words/:word` takes
 * a command without its word, and tells the count.
 */
export function wordCountSystem(
  partitionCount = 2,
): System & { readonly port: SystemPort<WordCommand, WordReply, WordQuery> } {
  return defineSystem<WordCommand, WordEvent, WordReply, WordQuery>({
    name: 'word-count',
    partitionCount,
    codec: wordCodec,
    begin: (agenda) => new WordCount(agenda, 'changes'),
    sources: {
      reads: (topic) => topic === 'words',
      keyOf: ({ key }) => (key === null ? null : String(key)),
      definitionOf: () => ({ owner: undefined, rights: [] }),
      startsAt: 'earliest',
    },
    routes: (port) => [
      {
        method: 'POST',
        path: '/words/:word',
        needs: 'admission',
        async handle(request) {
          const word = request.parameters['word']!
          return answerOf(await port.submit(word, { ...(request.body as WordCommand), word }, request))
        },
      },
      {
        method: 'GET',
        path: '/words/:word',
        needs: 'admission',
        async handle({ parameters }) {
          const word = parameters['word']!
          return answerOf(await port.query(word, { word }))
        },
      },
    ],
  })
}

function answerOf(reply: WordReply | Refused): HttpAnswer {
  return jsonAnswer('refused' in reply ? 503 : 200, reply)
}
