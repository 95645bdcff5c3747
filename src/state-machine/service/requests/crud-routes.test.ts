import { expect, expectTypeOf, it, vi } from 'vitest'
import { httpRequest } from '../../../../test/support/fakes/http-request.ts'
import { resourceAccess } from '../../../endpoint/define-route.ts'
import { integer, object, string } from '../../../endpoint/json-schemas.ts'
import { defineCrudRoutes } from './crud-routes.ts'

const NOTE = object('Note', { properties: { text: string('The text.') } })

const OWNER = { name: 'operator', clientHost: '::1' }

const crud = defineCrudRoutes('/notes/:id', {
  access: resourceAccess('topic', 'id', { parameters: { id: string('The ID.') } }),
  body: NOTE,
  schema: NOTE,
  read: async (_, isAlwaysSent: boolean) => ({ json: { text: 'a' }, version: 7, isAlwaysSent }),
  async save({ body }) {
    expectTypeOf(body).toEqualTypeOf<{ readonly text: string }>()
    return { json: body, version: 8, isNew: true }
  },
  remove: async () => ({ text: 'a' }),
})

it('requires a separate permission to read, save and delete', () => {
  expect([crud.get, crud.put, crud.delete]).toMatchObject(
    ['describe', 'alter', 'delete'].map((operation) => ({ requires: { operation, nameParameter: 'id' } })),
  )
})

it('honours If-None-Match unless the result must always be sent', async () => {
  const request = httpRequest({ headers: { 'if-none-match': '"7"' } })
  const headers = { etag: '"7"' }
  expect(await crud.get.handle(request, false)).toMatchObject({ status: 304, headers })
  expect(await crud.get.handle(request, true)).toMatchObject({ status: 200, headers })
})

it.each([
  [{ size: 2 }, { owner: OWNER }],
  [{ topic: 'b' }, undefined],
  [{ unset: ['topic'] }, undefined],
])('keeps the owner unless a PATCH names the setting that it acts for: %o', async (body, kept) => {
  const schema = object('Box', {
    properties: { topic: string('A topic.'), size: integer('A size.') },
    required: [],
  })
  const save = vi.fn(async (..._: unknown[]) => ({ json: {}, version: 2, isNew: false }))
  const { patch } = defineCrudRoutes('/boxes/:id', {
    access: resourceAccess('topic', 'id', { parameters: { id: string('The ID.') } }),
    body: schema,
    schema,
    read: async () => ({ json: { topic: 'a' }, version: 1, ownership: { field: 'topic', owner: OWNER } }),
    save,
    remove: async () => ({}),
  })
  await patch.handle(httpRequest({ body: {} }), null)
  expect(save).not.toHaveBeenCalled()
  await patch.handle(httpRequest({ body }), null)
  expect(save.mock.calls[0]![2]).toEqual(kept && expect.objectContaining(kept))
})

it('does not compile a result that violates the schema', () => {
  type Remove = Parameters<typeof defineCrudRoutes<void, object, unknown, typeof NOTE>>[1]['remove']
  expectTypeOf(async () => ({ text: 'a' })).toExtend<Remove>()
  expectTypeOf(async () => ({ text: 1 })).not.toExtend<Remove>()
})
