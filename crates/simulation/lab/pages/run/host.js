// Sends requests to the laboratory: to `quorate lab` over HTTP, or on the static site to the same
// code as WebAssembly in a worker. Every failure becomes an error with a sentence for the reader.

/** @import { Catalog, Playback, Request, Response } from "../types.js" */

const REQUEST_BYTES_MAX = 64 * 1024;
const isStatic = document.querySelector('meta[name="lab-host"][content="wasm"]') !== null;

/** @returns {Promise<Catalog>} */
export async function fetchCatalog() {
  const response = await send("catalog");
  if ("catalog" in response) return response.catalog;
  throw refusal(response);
}

/**
 * @param {Exclude<Request, "catalog">} request
 * @returns {Promise<Playback>}
 */
export async function fetchPlayback(request) {
  const response = await send(request);
  if ("playback" in response) return response.playback;
  throw refusal(response);
}

/** @param {Response} response */
function refusal(response) {
  return new Error("error" in response ? response.error : "The response has the wrong type.");
}

/**
 * @param {Request} request
 * @returns {Promise<Response>}
 */
async function send(request) {
  const body = JSON.stringify(request);
  if (new Blob([body]).size > REQUEST_BYTES_MAX) {
    throw new Error("The script is too long: the laboratory accepts at most 64 KiB.");
  }
  const text = await (isStatic ? askWorker(body) : askServer(body));
  try {
    return JSON.parse(text);
  } catch {
    throw new Error("The laboratory's response is not valid JSON.");
  }
}

/** @param {string} body */
async function askServer(body) {
  try {
    const headers = { "content-type": "application/json" };
    return await (await fetch("api", { method: "POST", headers, body })).text();
  } catch {
    throw new Error("The laboratory does not respond. Check that “quorate lab” is still running.");
  }
}

/** @type {Worker | undefined} */
let worker;
/**
 * The worker responds in the order of the requests.
 * @type {{ resolve: (text: string) => void, reject: (error: Error) => void }[]}
 */
const waiting = [];

/**
 * @param {string} body
 * @returns {Promise<string>}
 */
function askWorker(body) {
  worker ??= startWorker();
  worker.postMessage(body);
  return new Promise((resolve, reject) => waiting.push({ resolve, reject }));
}

function startWorker() {
  const started = new Worker(new URL("worker.js", import.meta.url), { type: "module" });
  started.onmessage = (event) => waiting.shift()?.resolve(event.data);
  started.onerror = () => {
    started.terminate();
    worker = undefined;
    const error = new Error("The browser could not start the laboratory's worker.");
    for (const { reject } of waiting.splice(0)) reject(error);
  };
  return started;
}
