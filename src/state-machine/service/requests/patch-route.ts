import { isSameJson } from '../../../base/collections.ts'
import { parseVersionCondition, preconditionFailedResponse } from '../../../endpoint/conditional-requests.ts'
import { defineProblems, failWith, ProblemError } from '../../../endpoint/http-problem.ts'
import type { HttpRequest } from '../../../endpoint/http-route.ts'
import { arrayOf, exactObject, type JsonSchema } from '../../../endpoint/json-schemas.ts'
import {
  contradictedSettings,
  isSettingsGroup,
  mergeSettings,
  type Settings,
  withoutSetting,
} from '../../../endpoint/merge-settings.ts'
import { formatEtag, validateVersionCondition } from '../../../endpoint/version-condition.ts'
import type { Owner } from '../../../model/security/owner.ts'

/** How often a request reads and writes a definition that others keep changing. One writer wins each round. */
const ATTEMPTS_MAX = 200

const problem = defineProblems({})

/** The JSON representation of a resource, and the version of its definition, which becomes the ETag. */
export interface Versioned<Json> {
  readonly json: Json
  readonly version: string | number
}

/** A resource as it is read. */
export interface StoredResource<Json> extends Versioned<Json> {
  /**
   * Set if only the setting `field` acts with the permissions of the resource's owner. A PATCH that does not name
   * that setting keeps the owner, so its client needs none of those permissions.
   */
  readonly ownership?: { readonly field: string; readonly owner: Owner | undefined }
}

type Changes = Settings & { readonly unset?: readonly string[] }

interface PatchedResource<Context> {
  /** The schema of a whole definition. */
  readonly body: JsonSchema
  read(request: HttpRequest, context: Context): Promise<StoredResource<unknown>>
  save(
    request: HttpRequest,
    context: Context,
    kept?: { readonly owner: Owner | undefined },
  ): Promise<Versioned<unknown> & { isNew: boolean }>
}

/** Returns the schema of a PATCH body: any fields of the definition `body`, and `unset`. */
export function changesSchema(title: string, body: JsonSchema): JsonSchema {
  const unset = arrayOf(
    { type: 'string', maxLength: 100 },
    'The settings that return to their defaults, by name or by a path such as `retry.attempts`.',
    { maxItems: 100 },
  )
  return exactObject(title, {
    description: 'The settings to change. All others keep their values.',
    properties: { ...propertiesOf(body), unset },
    required: [],
  })
}

/**
 * Creates a resource, or changes the settings that a PATCH request names. The write is an ordinary replacement on the
 * condition that the definition is still the one that was read, so concurrent changes are all kept.
 */
export async function patchResource<Context>(
  resource: PatchedResource<Context>,
  request: HttpRequest,
  context: Context,
): Promise<Versioned<unknown> & { isNew: boolean }> {
  const changes = request.body as Changes
  const { idempotency, fence: _, ...readRequest } = request
  for (let attempt = 1; ; attempt++) {
    const stored = await resource.read(readRequest, context).catch(nullIfStatus(404))
    const conflict = validateVersionCondition(
      parseVersionCondition(request).condition ?? {},
      stored?.version ?? null,
    )
    // A retry finds its own change, so only the state machine can tell it from a conflict.
    if (conflict !== null && idempotency === undefined) failWith(preconditionFailedResponse(conflict))
    if (stored !== null && conflict === null && isSameJson(changes, {})) return { ...stored, isNew: false }
    const body = changedDefinition(resource.body, stored?.json, changes)
    const write = {
      ...request,
      body,
      ...(conflict === null && {
        headers: stored === null ? { 'if-none-match': '*' } : { 'if-match': formatEtag(stored.version) },
      }),
      // A conflict is stored as the reply to its key.
      ...(idempotency && { idempotency: { ...idempotency, key: `${idempotency.key}\n${attempt}` } }),
    }
    const { field = '' } = stored?.ownership ?? {}
    const saving = resource.save(
      write,
      context,
      field in body && !(field in changes) ? stored!.ownership : undefined,
    )
    const saved = await (conflict === null && attempt < ATTEMPTS_MAX
      ? saving.catch(nullIfStatus(412))
      : saving)
    if (saved !== null) return saved
  }
}

/** Applies changes to the JSON of a resource, which is undefined if the resource does not exist. */
function changedDefinition(schema: JsonSchema, json: unknown, { unset = [], ...changes }: Changes): Settings {
  for (const path of unset) validatePath(schema, path)
  const fields = Object.entries(json ?? {}).filter(([name]) => name in propertiesOf(schema))
  const kept = unset.reduce(withoutSetting, Object.fromEntries(fields))
  const definition = mergeSettings(kept, changes, contradictedSettings)
  requireFields(schema, definition, json === undefined ? 'a new definition' : 'the definition')
  return definition
}

function propertiesOf(schema: JsonSchema | undefined): Readonly<Record<string, JsonSchema>> {
  return (schema?.['properties'] ?? {}) as Record<string, JsonSchema>
}

function validatePath(schema: JsonSchema, path: string): void {
  let names = propertiesOf(schema)
  for (const name of path.split('.')) {
    if (!Object.hasOwn(names, name))
      failWith(problem('bad-request', `cannot unset '${path}', because there is no such setting`))
    names = isSettingsGroup(name, names[name]) ? propertiesOf(names[name]) : {}
  }
}

/** Checks the only rule of the schema that a merge of valid values can break. */
function requireFields(schema: JsonSchema, settings: Settings, subject: string): void {
  for (const name of schema['required'] as readonly string[])
    if (!(name in settings))
      failWith(problem('bad-request', `${subject} is missing the required field '${name}'`))
  for (const [name, value] of Object.entries(settings))
    if (isSettingsGroup(name, value)) requireFields(propertiesOf(schema)[name]!, value, name)
}

function nullIfStatus(status: number) {
  return (error: unknown): null => {
    if (error instanceof ProblemError && error.response.status === status) return null
    throw error
  }
}
