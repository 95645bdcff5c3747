import { expect, expectTypeOf, it } from 'vitest'
import { httpRequest } from '../../test/support/fakes/http-request.ts'
import { bindRoutes, defineRoute } from './define-route.ts'
import { defineProblems, failWith } from './http-problem.ts'
import { jsonResponse } from './http-route.ts'
import { boolean, enumOf, integer, object, string } from './json-schemas.ts'

const ITEM = object('Item', {
  properties: {
    name: string('The name.'),
    size: integer('The size.', { default: 1 }),
    note: string('A note.'),
  },
  required: ['name'],
})

it('types the request of a handler from the schemas', () => {
  defineRoute('PUT', '/items/:id', {
    requires: 'nothing',
    parameters: { id: integer('The ID.') },
    query: { mode: enumOf(['a', 'b'], 'The mode.', { default: 'a' }), dry: boolean('A dry run.') },
    body: ITEM,
    handle({ parameters, query, body }) {
      expectTypeOf(parameters).toEqualTypeOf<{ readonly id: number }>()
      expectTypeOf(query).toEqualTypeOf<Readonly<{ mode: 'a' | 'b'; dry?: boolean }>>()
      expectTypeOf(body).toEqualTypeOf<Readonly<{ name: string; size: number; note?: string }>>()
      return jsonResponse(200, {})
    },
  })
})

it('does not compile a response that violates its schema', () => {
  const route = { requires: 'nothing', responseSchemas: { 200: ITEM } } as const
  defineRoute('GET', '/', { ...route, handle: () => jsonResponse(200, { name: 'a', note: undefined }) })
  type Handler = Parameters<typeof defineRoute<typeof route.responseSchemas>>[2]['handle']
  expectTypeOf(() => jsonResponse(200, { name: 'a' })).toExtend<Handler>()
  expectTypeOf(() => jsonResponse(200, { size: 1 })).not.toExtend<Handler>()
  expectTypeOf(async () => jsonResponse(200, { name: 1 })).not.toExtend<Handler>()
})

it('responds with the problem that a handler fails with, and rethrows other errors', async () => {
  const problem = defineProblems({})('bad-request', 'invalid item')
  const getItem = defineRoute('GET', '/', { requires: 'nothing', handle: (_, fail: () => never) => fail() })
  const respond = (fail: () => never) =>
    bindRoutes('Items', { getItem: {} }, fail, { getItem })[0]!.handle(httpRequest())
  expect(await respond(() => failWith(problem))).toBe(problem)
  await expect(
    respond(() => {
      throw new TypeError('a bug')
    }),
  ).rejects.toThrow(TypeError)
})
