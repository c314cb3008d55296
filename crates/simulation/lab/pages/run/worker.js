// Runs lab.wasm for the static site, off the page's thread. Each message is the JSON of a request,
// and gets the JSON of one response, in order.

/**
 * @typedef {object} Exports
 * @property {WebAssembly.Memory} memory
 * @property {(length: number) => number} request_buffer
 * @property {() => number} respond
 * @property {() => number} response_buffer
 */

/** @type {WebAssembly.Module | undefined} */
let compiled;
/** @type {Exports | undefined} */
let instance;
let queue = Promise.resolve();

addEventListener("message", (event) => {
  queue = queue.then(async () => postMessage(await respond(event.data)));
});

/** @param {string} request */
async function respond(request) {
  try {
    instance ??= await instantiate();
  } catch (error) {
    return JSON.stringify({ error: `The browser could not load lab.wasm (${error}).` });
  }
  try {
    return call(instance, request);
  } catch (error) {
    // A trap leaves the module's memory in an unknown state.
    instance = undefined;
    return JSON.stringify({
      error: `The simulation crashed (${error}) and was reset. “quorate lab” prints the cause.`,
    });
  }
}

async function instantiate() {
  if (!compiled) {
    // Streaming compilation would depend on the content type that the site's server sends.
    const response = await fetch(new URL("../lab.wasm", import.meta.url));
    if (!response.ok) throw new Error(`status ${response.status}`);
    compiled = await WebAssembly.compile(await response.arrayBuffer());
  }
  return /** @type {Exports} */ ((await WebAssembly.instantiate(compiled)).exports);
}

/**
 * @param {Exports} lab
 * @param {string} request
 */
function call(lab, request) {
  const bytes = new TextEncoder().encode(request);
  // Each call may grow the memory, which detaches its buffer: take the buffer after the call.
  const input = lab.request_buffer(bytes.length) >>> 0;
  new Uint8Array(lab.memory.buffer, input, bytes.length).set(bytes);
  const length = lab.respond() >>> 0;
  const output = lab.response_buffer() >>> 0;
  return new TextDecoder().decode(new Uint8Array(lab.memory.buffer, output, length));
}
