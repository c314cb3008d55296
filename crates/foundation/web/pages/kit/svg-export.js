// Saves a drawing of the page as an SVG file that needs no style sheet.

const PROPERTIES = [
  "fill",
  "fill-opacity",
  "stroke",
  "stroke-width",
  "stroke-dasharray",
  "stroke-linecap",
  "stroke-linejoin",
  "opacity",
  "paint-order",
  "font-family",
  "font-size",
  "font-weight",
  "text-anchor",
];

/**
 * Downloads the drawing as it is shown now, with the colours of the current theme.
 * @param {SVGSVGElement} drawing
 * @param {string} name The file name without its extension.
 */
export function downloadSvg(drawing, name) {
  const copy = /** @type {SVGSVGElement} */ (drawing.cloneNode(true));
  const copies = [copy, ...copy.querySelectorAll("*")];
  [drawing, ...drawing.querySelectorAll("*")].forEach((element, index) => {
    const style = getComputedStyle(element);
    const target = copies[index];
    for (const property of PROPERTIES) {
      target.setAttribute(property, style.getPropertyValue(property));
    }
    for (const attribute of ["class", "style", "role", "tabindex"])
      target.removeAttribute(attribute);
  });
  const { width, height } = drawing.viewBox.baseVal;
  copy.setAttribute("width", String(width));
  copy.setAttribute("height", String(height));
  const background = document.createElementNS(drawing.namespaceURI, "rect");
  background.setAttribute("width", "100%");
  background.setAttribute("height", "100%");
  background.setAttribute(
    "fill",
    getComputedStyle(drawing.closest(".panel") ?? document.body).backgroundColor,
  );
  background.setAttribute("stroke", "none");
  copy.prepend(background);

  const link = document.createElement("a");
  const text = new XMLSerializer().serializeToString(copy);
  link.href = URL.createObjectURL(new Blob([text], { type: "image/svg+xml" }));
  link.download = `${name.toLowerCase().replace(/[^a-z0-9]+/g, "-")}.svg`;
  link.click();
  // Some browsers read the address only after the click has returned.
  setTimeout(() => URL.revokeObjectURL(link.href), 60_000);
}
