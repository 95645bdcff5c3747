#!/usr/bin/env node
/**
 * Launches the CLI with 16 libuv threads for file I/O. The pool size must be set before the pool is first
 * used. This file is CommonJS because the ES module loader uses the pool before any module runs.
 */
process.env['UV_THREADPOOL_SIZE'] ??= '16'

// Keeps one of Node's tick objects alive. If a full garbage collection finds none, V8 drops their hidden class, and
// from then on builds each in a slow path. That makes process.nextTick, which streams use heavily, five times slower.
process.nextTick(() => {
  module.exports.tick = process.getBuiltinModule('node:async_hooks').executionAsyncResource()
})

// The bundle that scripts/bundle.ts builds.
const entry = '../bundle/millrace.js'
import(entry)
