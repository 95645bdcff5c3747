import { describe, expect, it } from 'vitest'
import { readReleaseFile, recordedVersions } from '../releases.ts'
import { breakingChanges, currentOpenApi, type OpenApi, type Schema } from './openapi-changes.ts'
import { publicNames } from './public-names.ts'

/**
 * The findings that are intended, each with its reason: a change from which users gain and whose upgrade step is in
 * the changelog, or one that breaks no client. See docs/reference/compatibility.md.
 */
const ACCEPTED: Readonly<Record<string, string>> = {
  'PUT /v1/webhooks/{id} body.filter has a stricter minItems': 'an empty filter selected all records',
  'POST /v1/webhooks body.webhooks[].filter has a stricter minItems': 'as above',
  'POST /v1/dead-letters/{topic}/redrive body.reason has a stricter minLength': 'as above',
  'POST /v1/dead-letters/{topic}/redrive body.reason has another default': 'omitting it still selects all',
  'POST /v1/topics/{topic}/records body.headers[] no longer accepts other fields':
    'a misspelled value was dropped',
  'POST /v1/topics/{topic}/records body[].headers[] no longer accepts other fields': 'as above',
  'config broker features.auto.activation': 'still accepted, but only an operator finalizes an upgrade',
  'config broker features.auto.activation.delay.ms': 'as above',
  'cli cluster features --no-hold': 'it turned on automatic finalization, which closed the rollback unasked',
  'GET /v1/topics/{topic}/records/search parameters.query.cursor has another pattern':
    'a cursor is opaque, and now carries the time condition of its search',
  'GET /v1/dead-letters/{topic}/records parameters.query.cursor has another pattern': 'as above',
  'GET /v1/delayed/{topic} parameters.query.cursor has another pattern':
    'the records are now ordered by due time',
}

const unaccepted = (findings: readonly string[]) => findings.filter((finding) => !(finding in ACCEPTED))

describe.each(recordedVersions())('compared with release %s', (version) => {
  it('the HTTP API has no breaking change', () => {
    const released = JSON.parse(readReleaseFile(version, 'openapi.json.br').toString())
    expect(unaccepted(breakingChanges(released, currentOpenApi()))).toEqual([])
  })

  it('no config, metric, problem type, command, flag or SDK name is missing', async () => {
    const current = new Set(await publicNames())
    const released = readReleaseFile(version, 'names.txt').toString().trimEnd().split('\n')
    expect(unaccepted(released.filter((name) => !current.has(name)))).toEqual([])
  })
})

describe('the comparison of OpenAPI documents', () => {
  /** Returns a document whose only operation accepts `request` and returns `response`. */
  function documentOf(request: Schema, response: Schema, parameter = {}): OpenApi {
    const contentOf = (name: string) => ({
      'application/json': { schema: { $ref: `#/components/schemas/${name}` } },
    })
    const put = {
      operationId: 'put',
      parameters: [{ name: 'limit', in: 'query', schema: {}, ...parameter }],
      requestBody: { content: contentOf('In') },
      responses: { 200: { content: contentOf('Out') } },
    }
    return { paths: { '/a': { put } }, components: { schemas: { In: request, Out: response } } }
  }
  const object = (a: Schema, rest: Schema = {}): Schema => ({ type: 'object', properties: { a }, ...rest })
  const STRING = { type: 'string' }
  const NULLABLE = { type: ['string', 'null'] }

  it.each<[before: Schema, after: Schema, inRequest: string | null, inResponse: string | null]>([
    [object(STRING), object(STRING, { properties: { a: STRING, b: STRING } }), null, null],
    [object(STRING), { type: 'object' }, '.a was removed', '.a was removed'],
    [object(STRING), object(STRING, { required: ['a'] }), '.a became required', null],
    [object(STRING, { required: ['a'] }), object(STRING), null, '.a became optional'],
    [
      object(STRING),
      object(STRING, { additionalProperties: false }),
      ' no longer accepts other fields',
      null,
    ],
    [STRING, NULLABLE, null, ' may now be null'],
    [{ anyOf: [STRING, { type: 'null' }] }, STRING, ' no longer accepts null', null],
    [{ type: 'integer' }, { type: 'number' }, null, ' may now be number'],
    [
      { items: STRING },
      { items: { type: 'integer' } },
      '[] no longer accepts string',
      '[] may now be integer',
    ],
    [{ enum: ['a'] }, { enum: ['a', 'b'] }, null, null],
    [{ enum: ['a', 'b'] }, { enum: ['a'] }, ' lost the value b', ' lost the value b'],
    [STRING, { ...STRING, enum: ['a'] }, ' became an enum', null],
    [{ minimum: 1, maximum: 5 }, { maximum: 6 }, null, null],
    [{}, { maximum: 6 }, ' has a stricter maximum', null],
    [{ minLength: 1 }, { minLength: 2 }, ' has a stricter minLength', null],
    [{}, { pattern: '^a' }, ' has another pattern', null],
    [{ default: 1 }, { default: 2 }, ' has another default', null],
    [{ format: 'int32' }, { format: 'int64' }, null, ' has another format'],
  ])('classifies a change from %j to %j', (before, after, inRequest, inResponse) => {
    expect(breakingChanges(documentOf(before, before), documentOf(after, after))).toEqual([
      ...(inRequest === null ? [] : [`PUT /a body${inRequest}`]),
      ...(inResponse === null ? [] : [`PUT /a 200${inResponse}`]),
    ])
  })

  it('rejects a removed operation or parameter, and a new required parameter', () => {
    const released = documentOf({}, {})
    expect(breakingChanges(released, { ...released, paths: {} })).toEqual(['PUT /a was removed'])
    expect(breakingChanges(released, documentOf({}, {}, { name: 'max', required: true }))).toEqual([
      'PUT /a parameters.query.max became required',
      'PUT /a parameters.query.limit was removed',
    ])
  })
})
