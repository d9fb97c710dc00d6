#include "textflag.h"

// Every length is positive and a multiple of the loop's stride.

#define ZERO4 \
	VXORPD Y0, Y0, Y0; \
	VXORPD Y1, Y1, Y1; \
	VXORPD Y2, Y2, Y2; \
	VXORPD Y3, Y3, Y3

// FOLD combines the float64 lanes of Y0 to Y3 into X0.
#define FOLD(OP) \
	OP           Y1, Y0, Y0; \
	OP           Y3, Y2, Y2; \
	OP           Y2, Y0, Y0; \
	VEXTRACTF128 $1, Y0, X1; \
	OP           X1, X0, X0; \
	VUNPCKHPD    X0, X0, X1; \
	OP           X1, X0, X0; \
	VZEROUPPER

// func prefetch(p unsafe.Pointer, size int)
TEXT ·prefetch(SB), NOSPLIT, $0-16
	MOVQ p+0(FP), SI
	MOVQ size+8(FP), CX
	ADDQ SI, CX
	ANDQ $-64, SI

loop:
	PREFETCHT0 (SI)
	ADDQ       $64, SI
	CMPQ       SI, CX
	JB         loop
	RET

// func widenFloat32AVX2(dst *float64, src *byte, n int)
TEXT ·widenFloat32AVX2(SB), NOSPLIT, $0-24
	MOVQ dst+0(FP), DI
	MOVQ src+8(FP), SI
	MOVQ n+16(FP), CX

loop:
	VCVTPS2PD (SI), Y0
	VMOVUPD   Y0, (DI)
	ADDQ      $16, SI
	ADDQ      $32, DI
	SUBQ      $4, CX
	JG        loop
	VZEROUPPER
	RET

// func widenFloat16AVX2(dst *float64, src *byte, n int)
TEXT ·widenFloat16AVX2(SB), NOSPLIT, $0-24
	MOVQ dst+0(FP), DI
	MOVQ src+8(FP), SI
	MOVQ n+16(FP), CX

loop:
	VCVTPH2PS (SI), X0
	VCVTPS2PD X0, Y0
	VMOVUPD   Y0, (DI)
	ADDQ      $8, SI
	ADDQ      $32, DI
	SUBQ      $4, CX
	JG        loop
	VZEROUPPER
	RET

// func widenBFloat16AVX2(dst *float64, src *byte, n int)
TEXT ·widenBFloat16AVX2(SB), NOSPLIT, $0-24
	MOVQ dst+0(FP), DI
	MOVQ src+8(FP), SI
	MOVQ n+16(FP), CX

loop:
	VPMOVZXWD (SI), X0
	VPSLLD    $16, X0, X0
	VCVTPS2PD X0, Y0
	VMOVUPD   Y0, (DI)
	ADDQ      $8, SI
	ADDQ      $32, DI
	SUBQ      $4, CX
	JG        loop
	VZEROUPPER
	RET

#define PRODUCT(offset, sum) \
	VMOVUPD     offset(SI), Y4; \
	VFMADD231PD offset(DI), Y4, sum

// func dotAVX2(a, b *float64, n int) float64
TEXT ·dotAVX2(SB), NOSPLIT, $0-32
	MOVQ a+0(FP), SI
	MOVQ b+8(FP), DI
	MOVQ n+16(FP), CX
	ZERO4

loop:
	PRODUCT(0, Y0)
	PRODUCT(32, Y1)
	PRODUCT(64, Y2)
	PRODUCT(96, Y3)
	ADDQ $128, SI
	ADDQ $128, DI
	SUBQ $16, CX
	JG   loop
	FOLD(VADDPD)
	MOVSD X0, ret+24(FP)
	RET

#define SQUARE(offset, sum) \
	VMOVUPD     offset(SI), Y4; \
	VSUBPD      offset(DI), Y4, Y4; \
	VFMADD231PD Y4, Y4, sum

// func squaredDistanceAVX2(a, b *float64, n int) float64
TEXT ·squaredDistanceAVX2(SB), NOSPLIT, $0-32
	MOVQ a+0(FP), SI
	MOVQ b+8(FP), DI
	MOVQ n+16(FP), CX
	ZERO4

loop:
	SQUARE(0, Y0)
	SQUARE(32, Y1)
	SQUARE(64, Y2)
	SQUARE(96, Y3)
	ADDQ $128, SI
	ADDQ $128, DI
	SUBQ $16, CX
	JG   loop
	FOLD(VADDPD)
	MOVSD X0, ret+24(FP)
	RET

#define LARGEST(offset, largest) \
	VANDPD offset(SI), Y5, Y4; \
	VMAXPD Y4, largest, largest

// func maxAbsAVX2(a *float64, n int) float64
TEXT ·maxAbsAVX2(SB), NOSPLIT, $0-24
	MOVQ     a+0(FP), SI
	MOVQ     n+8(FP), CX
	VPCMPEQQ Y5, Y5, Y5
	VPSRLQ   $1, Y5, Y5 // all bits but the sign
	ZERO4

loop:
	LARGEST(0, Y0)
	LARGEST(32, Y1)
	LARGEST(64, Y2)
	LARGEST(96, Y3)
	ADDQ $128, SI
	SUBQ $16, CX
	JG   loop
	FOLD(VMAXPD)
	MOVSD X0, ret+16(FP)
	RET

// ROUND leaves four int32 in result, and adds their squared errors to sum.
#define ROUND(offset, sum, result) \
	VMULPD      offset(SI), Y6, Y4; \
	VCVTPD2DQY  Y4, result; \
	VCVTDQ2PD   result, Y5; \
	VSUBPD      Y5, Y4, Y4; \
	VFMADD231PD Y4, Y4, sum

// func quantizeAVX2(dst *int8, src *float64, n int, factor float64) float64
TEXT ·quantizeAVX2(SB), NOSPLIT, $0-40
	MOVQ         dst+0(FP), DI
	MOVQ         src+8(FP), SI
	MOVQ         n+16(FP), CX
	VBROADCASTSD factor+24(FP), Y6
	ZERO4

loop:
	ROUND(0, Y0, X7)
	ROUND(32, Y1, X8)
	ROUND(64, Y2, X9)
	ROUND(96, Y3, X10)
	VPACKSSDW X8, X7, X7
	VPACKSSDW X10, X9, X9
	VPACKSSWB X9, X7, X7
	VMOVDQU   X7, (DI)
	ADDQ      $128, SI
	ADDQ      $16, DI
	SUBQ      $16, CX
	JG        loop
	FOLD(VADDPD)
	MOVSD X0, ret+32(FP)
	RET

// BYTES multiplies unsigned by signed bytes, so it moves the signs of one operand to the other.
// No element is -128, so the sums of two products do not saturate.
#define BYTES(offset) \
	VMOVDQU    offset(SI), Y1; \
	VMOVDQU    offset(DI), Y2; \
	VPSIGNB    Y1, Y2, Y2; \
	VPABSB     Y1, Y1; \
	VPMADDUBSW Y2, Y1, Y1; \
	VPMADDWD   Y3, Y1, Y1; \
	VPADDD     Y1, Y0, Y0

// func dotBytesAVX2(a, b unsafe.Pointer, size int) int32
TEXT ·dotBytesAVX2(SB), NOSPLIT, $0-28
	MOVQ     a+0(FP), SI
	MOVQ     b+8(FP), DI
	MOVQ     size+16(FP), CX
	VPXOR    Y0, Y0, Y0
	VPCMPEQW Y3, Y3, Y3
	VPSRLW   $15, Y3, Y3 // ones
	JMP      check

four:
	BYTES(0)
	BYTES(32)
	BYTES(64)
	BYTES(96)
	ADDQ $128, SI
	ADDQ $128, DI
	SUBQ $128, CX
	JE   done

check:
	CMPQ CX, $128
	JGE  four

one:
	BYTES(0)
	ADDQ $32, SI
	ADDQ $32, DI
	SUBQ $32, CX
	JG   one

done:
	VEXTRACTI128 $1, Y0, X1
	VPADDD       X1, X0, X0
	VPSHUFD      $0x4e, X0, X1
	VPADDD       X1, X0, X0
	VPSHUFD      $0xb1, X0, X1
	VPADDD       X1, X0, X0
	VMOVD        X0, AX
	VZEROUPPER
	MOVL         AX, ret+24(FP)
	RET

#define FLOATS(offset, sum) \
	VCVTPS2PD   offset(SI), Y4; \
	VCVTPS2PD   offset(DI), Y5; \
	VFMADD231PD Y5, Y4, sum

// func dotFloatsAVX2(a, b unsafe.Pointer, size int) float64
TEXT ·dotFloatsAVX2(SB), NOSPLIT, $0-32
	MOVQ a+0(FP), SI
	MOVQ b+8(FP), DI
	MOVQ size+16(FP), CX
	ZERO4

loop:
	FLOATS(0, Y0)
	FLOATS(16, Y2)
	ADDQ $32, SI
	ADDQ $32, DI
	SUBQ $32, CX
	JG   loop
	FOLD(VADDPD)
	MOVSD X0, ret+24(FP)
	RET
